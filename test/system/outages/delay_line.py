"""Returns each IPv4 packet of a TUN device to the kernel after a delay. network.ts starts this program.

The arguments are the device, and a JSON list of [source prefix, destination prefix, milliseconds]. A prefix is the first
three bytes of an address, such as "198.18.1". Packets between the same prefixes keep their order.
"""

import fcntl
import heapq
import itertools
import json
import os
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
PACKET_BYTES_MAX = 65_535
# Like a router, the line drops packets when its buffer is full.
PACKETS_MAX = 20_000


def main(device: str, delays: str) -> None:
    seconds = {
        bytes(map(int, f"{source}.{destination}".split("."))): ms / 1000 for source, destination, ms in json.loads(delays)
    }
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", device.encode(), IFF_TUN | IFF_NO_PI))
    print("ready", flush=True)
    line: list[tuple[float, int, bytes]] = []
    for number in itertools.count():
        while line and line[0][0] <= time.monotonic():
            os.write(tun, heapq.heappop(line)[2])
        if not select.select([tun], [], [], max(0, line[0][0] - time.monotonic()) if line else None)[0]:
            continue
        packet = os.read(tun, PACKET_BYTES_MAX)
        # The kernel also sends its own IPv6 announcements to a new device. They have no entry.
        delay = seconds.get(packet[12:15] + packet[16:19])
        if delay is not None and len(line) < PACKETS_MAX:
            heapq.heappush(line, (time.monotonic() + delay, number, packet))


if __name__ == "__main__":
    main(*sys.argv[1:])
