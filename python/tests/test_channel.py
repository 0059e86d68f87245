"""The channel between a worker and its processes, when a signal handler raises."""

import contextlib
import itertools
import socket
import sys

from nacp._channel import Channel


class Alarm(Exception):
    pass


def is_interrupted(nth, work):
    """Raises in `work` after its `nth` call of a built-in function, which is where Python runs signal handlers."""
    calls = itertools.count()

    def profile(_frame, event, _function):
        if event == "c_return" and next(calls) == nth:
            raise Alarm

    sys.setprofile(profile)
    try:
        work()
    except Alarm:
        return True
    finally:
        sys.setprofile(None)
    return False


@contextlib.contextmanager
def channels():
    one, other = socket.socketpair()
    with one, other:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 17)
        yield Channel(one), Channel(other)


def pending(channel):
    return list(iter(lambda: channel.receive(0), None))


def test_an_interrupted_send_does_not_repeat_its_message():
    for nth in itertools.count():
        with channels() as (sender, receiver):
            if not is_interrupted(nth, lambda sender=sender: sender.send("first")):
                break
            sender.send("second")
            assert pending(receiver) in ([["first"], ["second"]], [["second"]])
    assert nth > 0


def test_an_interrupted_receive_does_not_lose_part_of_a_message():
    longer_than_one_read = "x" * 70_000
    for nth in itertools.count():
        with channels() as (sender, receiver):
            sender.send(longer_than_one_read)
            if not is_interrupted(nth, receiver.receive):
                break
            sender.send("second")
            assert pending(receiver) == [[longer_than_one_read], ["second"]]
    assert nth > 0
