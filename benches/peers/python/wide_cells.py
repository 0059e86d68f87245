"""What wide.py measures."""

from dataclasses import dataclass
from typing import Any

CHUNK = 64 << 10


@dataclass
class Cell:
    name: str
    #: What the Rust client does. Most are named after their handler.
    feature: str
    comments: int
    count: int

    def order(self) -> dict[str, Any]:
        if self.feature in ("download", "upload"):
            return {"size": CHUNK, "count": self.count}
        return {"comments": [comment(n) for n in range(self.comments)], "count": self.count}


def comment(n: int) -> dict[str, object]:
    return {
        "id": f"c0ffee00-1234-4abc-8def-{n:012}",
        "author": {"name": "Ada Lovelace" if n % 3 else "Zoë Müller", "is_verified": n % 2 == 0},
        "posted_at": 1_700_000_000_000 + 61_001 * n,
        "text": f"Comment {n}: " + "the analytical engine weaves algebraic patterns. " * (1 + n % 4),
        "tags": ["history", "computing"][n % 3 :],
        "reply_to": n - 1 if n % 4 else None,
    }


BOTH = [
    Cell("job, 10 updates of 1 comment", "report", 1, 10),
    Cell("job, 10 updates of 500 comments", "report", 500, 10),
    Cell("200 events of 1 comment", "burst", 1, 200),
    Cell("10 events of 500 comments", "burst", 500, 10),
    Cell("watch, 1 comment", "set", 1, 1),
    Cell("watch, 500 comments", "set", 500, 1),
    Cell("batch, 1,000 jobs of 1 comment", "batch", 1, 1000),
    Cell("batch, 50 jobs of 500 comments", "batch", 500, 50),
]

PYTHON = [
    Cell("call, 1 comment", "echo", 1, 0),
    Cell("call, 500 comments", "echo", 500, 0),
    Cell("call, 1 dataclass", "echo", 1, 0),
    Cell("call, 500 dataclasses", "echo", 500, 0),
    *BOTH,
]

CLI = [
    Cell("call, 1 comment", "echo", 1, 0),
    Cell("call, 5,000 comments", "echo", 5000, 0),
    Cell("stream, 100,000 comments", "items", 1, 100_000),
    Cell("stream, 200 items of 100 comments", "items", 100, 200),
    Cell("download, 64 KiB", "download", 0, 1),
    Cell("download, 256 MiB", "download", 0, 4096),
    Cell("upload, 64 KiB", "upload", 0, 1),
    Cell("upload, 256 MiB", "upload", 0, 4096),
    *BOTH,
]
