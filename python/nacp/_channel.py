"""The messages between a worker and one of its processes: CBOR lists, each after its length."""

import select
import socket
import struct
import threading
from typing import Any

from ._values import decode, encode

_LENGTH = struct.Struct("!Q")


class Channel:
    def __init__(self, connection: socket.socket) -> None:
        self._socket = connection
        self._sending = threading.RLock()
        self._buffer = bytearray()
        # `select` cannot take a descriptor above 1023.
        self._poll = select.poll()
        self._poll.register(connection, select.POLLIN)

    def send(self, *message: object) -> None:
        body = encode(message)
        with self._sending:
            self._socket.sendall(_LENGTH.pack(len(body)) + body)

    def receive(self, timeout: float | None = None) -> list[Any] | None:
        """Returns `None` if nothing arrives for `timeout` seconds. Raises `ConnectionError` if the other side has gone."""
        while True:
            end = _LENGTH.size + (_LENGTH.unpack_from(self._buffer)[0] if len(self._buffer) >= _LENGTH.size else 0)
            if len(self._buffer) >= end:
                message: list[Any] = decode(bytes(self._buffer[_LENGTH.size : end]))
                del self._buffer[:end]
                return message
            if timeout is not None and not self._poll.poll(timeout * 1000):
                return None
            received = self._socket.recv(1 << 16)
            if not received:
                raise ConnectionResetError
            self._buffer += received

    def close(self) -> None:
        self._socket.close()
