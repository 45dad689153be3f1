"""A program that accepts TLS connections and forwards them as plain TCP.

Its arguments are the certificate, the key, its port and the upstream port.
"""

TLS_FORWARDER = """
import asyncio, ssl, sys
cert, key, port, upstream = sys.argv[1:]
async def pump(r, w):
    try:
        while data := await r.read(65536):
            w.write(data)
            await w.drain()
    except OSError:
        pass
    w.close()
async def serve(r, w):
    ur, uw = await asyncio.open_connection("127.0.0.1", int(upstream))
    await asyncio.gather(pump(r, uw), pump(ur, w))
async def main():
    c = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    c.load_cert_chain(cert, key)
    s = await asyncio.start_server(serve, "127.0.0.1", int(port), ssl=c)
    print("ready", flush=True)
    await s.serve_forever()
asyncio.run(main())
"""
