"""Runs blocking calls for asyncio, so that both clients share one implementation of failover and retries."""

import asyncio
import functools
import os
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any, ParamSpec, TypeVar

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


class CallThreads:
    """A pool apart from the event loop's default one, which a slow cluster would otherwise fill."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._pool, self._process = self._new_pool(), os.getpid()

    def _new_pool(self) -> ThreadPoolExecutor:
        return ThreadPoolExecutor(self._count, "conclave-call")

    def wrap(self, function: Callable[Arguments, Result]) -> Callable[Arguments, Coroutine[Any, Any, Result]]:
        @functools.wraps(function)
        async def run(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            # A forked child has none of the pool's threads.
            if self._process != os.getpid():
                self._pool, self._process = self._new_pool(), os.getpid()
            return await asyncio.wrap_future(self._pool.submit(function, *args, **kwargs))

        return run

    def close(self) -> None:
        """Lets the threads end once they are idle. Further calls start new ones."""
        self._pool = self._new_pool()
