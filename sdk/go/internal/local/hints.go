package local

import "sync"

// hints is a bounded map for facts that only save calls. When it is full, it forgets an arbitrary one.
type hints[Key comparable, Value any] struct {
	capacity int

	mutex sync.Mutex
	items map[Key]Value
}

func (h *hints[Key, Value]) get(key Key) (Value, bool) {
	h.mutex.Lock()
	defer h.mutex.Unlock()

	value, isKnown := h.items[key]
	return value, isKnown
}

// keepFirst stores the value unless the key has one, and returns the stored value.
func (h *hints[Key, Value]) keepFirst(key Key, value Value) Value {
	h.mutex.Lock()
	defer h.mutex.Unlock()

	if first, isKnown := h.items[key]; isKnown {
		return first
	}

	if h.items == nil {
		h.items = map[Key]Value{}
	}
	for other := range h.items {
		if len(h.items) < h.capacity {
			break
		}
		delete(h.items, other)
	}
	h.items[key] = value
	return value
}

func (h *hints[Key, Value]) forget(key Key) {
	h.mutex.Lock()
	defer h.mutex.Unlock()

	delete(h.items, key)
}
