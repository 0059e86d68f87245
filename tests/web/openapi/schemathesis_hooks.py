"""Tells schemathesis the one refusal of a valid request that no schema can state."""

import schemathesis
from schemathesis.openapi.checks import RejectedPositiveData


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """It repeats its keys with other arguments."""
    is_refusal = isinstance(failure, RejectedPositiveData) and response.status_code == 422
    return not (is_refusal and response.json()["reason"] == "key-in-use")
