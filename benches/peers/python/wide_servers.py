"""The Python servers of wide.py: `wide_servers.py nacp|grpc ADDRESS`."""

import importlib
import itertools
import queue
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import nacp

# Its services are generated at run time, so they have no types.
grpc: Any = importlib.import_module("grpc")
messages, services = grpc.protos_and_services("wide.proto")


@dataclass
class Author:
    name: str
    is_verified: bool


@dataclass
class Comment:
    id: str
    author: Author
    posted_at: int
    text: str
    tags: list[str]
    reply_to: int | None


@dataclass
class Order:
    """Asks the server to send these comments so many times."""

    comments: list[Comment]
    count: int


app = nacp.App()


@app.ability
def echo(order: Any) -> Any:
    return order


@app.ability
def typed_echo(order: Order) -> Order:
    return order


@app.ability
def burst(ctx: nacp.Context, order: Any) -> None:
    for _ in range(order["count"]):
        ctx.emit("comments", order["comments"])


@app.job
def report(ctx: nacp.JobContext, order: Any) -> None:
    for _ in range(order["count"]):
        ctx.progress(order["comments"])


class Wide:
    changes: queue.SimpleQueue[Any]

    def Echo(self, order: Any, _: object) -> Any:
        return order

    def Repeat(self, order: Any, _: object) -> Iterator[Any]:
        return itertools.repeat(order, order.count)

    def Set(self, order: Any, _: object) -> Any:
        self.changes.put(order)
        return messages.Order()

    def Watch(self, first: Any, context: Any) -> Iterator[Any]:
        changes = self.changes = queue.SimpleQueue()
        context.add_callback(lambda: changes.put(None))
        return itertools.chain([first], iter(changes.get, None))


if __name__ == "__main__":
    system, address = sys.argv[1:]
    if system == "nacp":
        nacp.work(app, name="server", listen=address).wait()
    else:
        server = grpc.server(ThreadPoolExecutor(32))
        services.add_WideServicer_to_server(Wide(), server)
        server.add_insecure_port(address)
        server.start()
        server.wait_for_termination()
