"""The job of nacp's workers."""

import nacp

app = nacp.App()


@app.job
def echo(argument: str) -> str:
    return argument
