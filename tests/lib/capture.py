"""Records the packets on a bridge of hosts.py."""

import socket
import struct
import threading

ETH_P_ALL = 3
SOL_PACKET = 263
PACKET_ADD_MEMBERSHIP = 1
PACKET_MR_PROMISC = 1
SO_RCVBUFFORCE = 33


class Capture:
    """A context manager.  Afterwards `data` has the bytes of all packets."""

    def __init__(self, bridge):
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
        self.socket.bind((bridge, ETH_P_ALL))
        # Without this, the bridge does not show what it forwards between hosts.
        self.socket.setsockopt(SOL_PACKET, PACKET_ADD_MEMBERSHIP, struct.pack(
            "iHH8s", socket.if_nametoindex(bridge), PACKET_MR_PROMISC, 0, b""))
        self.socket.settimeout(0.1)
        self.data = bytearray()
        self.stopping = False
        self.thread = threading.Thread(target=self.record)

    def record(self):
        while True:
            # Only a timeout that began after the stop shows an empty queue.
            stopping = self.stopping
            try:
                self.data += self.socket.recv(1 << 17)
            except TimeoutError:
                if stopping:
                    return

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *exception):
        self.stopping = True
        self.socket.settimeout(0.001)
        self.thread.join()
        self.socket.close()
