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
        self._buffer, self._unsent = bytearray(), bytearray()
        # `select` cannot take a descriptor above 1023.
        self._poll = select.poll()
        self._poll.register(connection, select.POLLIN)
        self._room = select.poll()
        self._room.register(connection, select.POLLOUT)

    def send(self, *message: object) -> None:
        body = encode(message)
        with self._sending:
            # If a signal handler raises during this, the next message completes it.
            self._unsent += _LENGTH.pack(len(body)) + body
            while self._unsent:
                try:
                    # Signal handlers run between Python's own calls, so one call must both send and record it.
                    sent = map(self._socket.send, [self._unsent], [socket.MSG_DONTWAIT])
                    next(map(self._unsent.__delitem__, map(slice, sent)))
                except BlockingIOError:
                    self._room.poll()

    def receive(self, timeout: float | None = None) -> list[Any] | None:
        """Returns `None` if nothing arrives for `timeout` seconds. Raises `ConnectionError` if the other side has gone."""
        while True:
            end = _LENGTH.size + (_LENGTH.unpack_from(self._buffer)[0] if len(self._buffer) >= _LENGTH.size else 0)
            if len(self._buffer) >= end:
                message: list[Any] = decode(bytes(self._buffer[_LENGTH.size : end]))
                del self._buffer[:end]
                return message
            if not self._poll.poll(None if timeout is None else timeout * 1000):
                return None
            before = len(self._buffer)
            # One call, as in `send`.
            next(map(self._buffer.extend, map(self._socket.recv, [1 << 16])))
            if len(self._buffer) == before:
                raise ConnectionResetError

    def close(self) -> None:
        self._socket.close()
