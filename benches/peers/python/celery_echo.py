"""The job of Celery's workers. It is acknowledged late, so that it survives its worker as nacp's does."""

import os
from typing import Any

from celery import Celery  # type: ignore


def echo(argument: str) -> str:
    return argument


def connect(url: str) -> Any:
    app = Celery(broker=url, backend=url)
    app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, broker_pool_limit=64)
    app.task(name="echo")(echo)
    return app


if "ECHO_REDIS" in os.environ:
    app = connect(os.environ["ECHO_REDIS"])
