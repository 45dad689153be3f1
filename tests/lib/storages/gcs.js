// Serves the Cloud Storage JSON API with Firebase's emulator: node gcs.js PORT
//
// The emulator's security rules would need a download and Java.  The JSON API
// does not use them, so the two components that run them are never started.

const { EmulatorRegistry } = require("firebase-tools/lib/emulator/registry");
const { StorageEmulator } = require("firebase-tools/lib/emulator/storage");

// Works around three defects of the emulator.  It treats the first chunk of a
// resumable upload as the last, it cannot cancel such an upload, and it serves
// object rewrites only at a path without the API prefix.
const { Server } = require("http");
const emit = Server.prototype.emit;
const taken = new Map();
const cancelled = new Set();

async function takeChunk(request, response, first, last) {
  const id = new URL(request.url, "http://any").searchParams.get("upload_id");
  const pieces = [];
  for await (const piece of request) pieces.push(piece);
  const fresh = Buffer.concat(pieces).subarray((taken.get(id) || 0) - first);
  emulator.uploadService.continueResumableUpload(id, fresh);
  taken.set(id, last + 1);
  response.writeHead(308, { Range: "bytes=0-" + last }).end();
}

Server.prototype.emit = function (event, request, response, ...rest) {
  if (event === "request") {
    const session = request.url.match(/[?&]upload_id=([^&]+)/)?.[1];
    if (session && request.method === "DELETE") cancelled.add(session);
    if (cancelled.has(session)) {
      request.resume().on("end", () => response.writeHead(499).end());
      return true;
    }
    const [first, last, size] = (
      (request.headers["content-range"] || "").match(/\d+/g) || []).map(Number);
    const sizeIsOpen = last !== undefined && size === undefined; // "0-9/*"
    if (sizeIsOpen || last + 1 < size) {
      takeChunk(request, response, first, last).catch(() => response.destroy());
      return true;
    }
    if (request.url.includes("/rewriteTo/")) {
      request.url = request.url.replace("/storage/v1", "");
    }
  }
  return emit.call(this, event, request, response, ...rest);
};

const emulator = new StorageEmulator({
  host: "127.0.0.1",
  port: Number(process.argv[2]),
  projectId: "demo-acached",
  auto_download: false,
  rules: { name: "unused", content: "" },
});
for (const part of [emulator._rulesRuntime, emulator._rulesManager]) {
  part.start = async () => {};
}
EmulatorRegistry.set("storage", emulator);
emulator.start();
