"""A bounded map for facts that only save calls."""

from collections import OrderedDict
from typing import Generic, TypeVar

from .._native import new_lock

Key = TypeVar("Key")
Value = TypeVar("Value")


class Recent(Generic[Key, Value]):
    """Forgets the item that was set least recently. Threads can share it."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._items: OrderedDict[Key, Value] = OrderedDict()
        self._lock = new_lock()

    def __contains__(self, key: Key) -> bool:
        return key in self._items

    def get(self, key: Key) -> Value | None:
        return self._items.get(key)

    def setdefault(self, key: Key, value: Value) -> Value:
        with self._lock:
            kept = self._items.setdefault(key, value)
            self._items.move_to_end(key)
            if len(self._items) > self._capacity:
                self._items.popitem(last=False)
            return kept

    def discard(self, key: Key) -> None:
        with self._lock:
            self._items.pop(key, None)
