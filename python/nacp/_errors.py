"""The exceptions. None has a constructor of its own, so that the native module raises them without running Python code."""

from . import _native


class _Reasoned(BaseException):
    @property
    def reason(self) -> str:
        """The reason code, such as `key-in-use`, `timed-out` or `peer-gone`. Empty if a handler has raised this itself."""
        return str(self.args[1]) if len(self.args) > 1 else ""

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""


class Error(_Reasoned, Exception):
    """The base of the errors of calls, jobs and connections."""


class StartError(Error):
    """An app cannot start: its store, certificate, address or module is unusable."""


class ConnectError(Error, ConnectionError):
    """The peer is unreachable, or has refused this app."""


class Closed(Error):
    """The app has been closed, or belongs to the process before a fork."""


class Timeout(Error, TimeoutError):
    """The time is up. The request may still be handled, and a job continues."""


class Undelivered(Error):
    """No response has arrived, for example because the peer has gone. The request may have been handled."""


class NotFound(Error):
    """The peer has no such ability, job or batch."""


class Refused(Error):
    """The peer has refused the request: `forbidden`, `limit-reached`, `key-in-use` or `unsupported`."""


class BadArgument(Refused):
    """The argument does not fit the handler. A handler can raise this too, and a hub then does not retry the job."""


class Failed(Error):
    """The handler has raised an exception, timed out, or lost its worker too often; or the job's `after` batch has failed.

    A handler can raise this to fail with a message that every caller may read.
    """


class PermanentError(Failed):
    """A handler raises this to fail its job with this message, and a hub does not retry it. Callers get a plain `Failed`."""


class Aborted(Error):
    """The job was aborted."""


class Expired(Error):
    """The job's outcome is no longer retained. The job was not run again."""


class Interrupted(_Reasoned):
    """Raised in a handler that should stop, because of an abort, a timeout or a drain. Clean up, and let it propagate.

    Like `KeyboardInterrupt`, it is not an `Exception`, so that `except Exception` does not swallow it.
    """


CLASSES: dict[str, type[BaseException]] = {
    cls.__name__: cls for cls in (*Error.__subclasses__(), BadArgument, Interrupted)
}
_native.set_error_classes(CLASSES)
