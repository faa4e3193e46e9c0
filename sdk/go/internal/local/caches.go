// Package local encrypts with cached branch keys, which a stream from a node confirms or withdraws.
// It follows the rules for clients in `conclave manual design/local-messages`.
package local

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/transport"
)

// DefaultCacheSize is the number of tenants that a cache holds.
const DefaultCacheSize = 100_000

// A node that has just made a change is more likely busy than gone.
const changeCheckTimeout = 3 * time.Second

// The changes whose names begin so withdraw nothing. Any other change may, including a future one.
var harmlessChanges = []string{"Keys/Create", "Access/Create", "Access/RenewToken", "Instances/Create", "Events/"}

// Caches belongs to a client and its copies. Each instance has its own cache, because a stream resolves aliases in one.
type Caches struct {
	capacity int

	mutex      sync.Mutex
	byInstance map[string]*cache
}

// Stats are the counters of all instances together.
type Stats struct {
	Hits, Misses, Evictions uint64
	Entries, Capacity       int
}

func NewCaches(capacity int) *Caches {
	return &Caches{capacity: capacity, byInstance: map[string]*cache{}}
}

func (c *Caches) Stats() Stats {
	total := Stats{Capacity: c.capacity}
	for _, cache := range c.all() {
		cache.addStatsTo(&total)
	}
	return total
}

// Close drops all keys. The background work ends with the cluster's context.
func (c *Caches) Close() {
	for _, cache := range c.all() {
		cache.close()
	}
}

// AfterChange has a node check the uses that the client's own change can affect.
func (c *Caches) AfterChange(ctx context.Context, method string, answer any) {
	if slices.ContainsFunc(harmlessChanges, func(prefix string) bool { return strings.HasPrefix(method, prefix) }) {
		return
	}

	changedKey, _ := answer.(*v1.KeyAnswer)
	for _, cache := range c.all() {
		unchecked := checkNow(ctx, cache, cache.noteChange(changedKey), changeCheckTimeout)
		// Other changes rarely affect a use, and must not cost all tenants at the start of an outage.
		if changedKey != nil {
			cache.withdraw(unchecked, reloadTenants)
		}
	}
}

// AfterNewCredentials drops what the new credentials may not use. If no node can tell, that is left to the watchers.
func (c *Caches) AfterNewCredentials(ctx context.Context) {
	for _, cache := range c.all() {
		checkNow(ctx, cache, cache.noteChange(nil), maxSilence)
	}
}

func (c *Caches) of(caller transport.Caller) *cache {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	if c.byInstance[caller.Instance] == nil {
		c.byInstance[caller.Instance] = newCache(caller.Unobserved(), c.capacity)
	}
	return c.byInstance[caller.Instance]
}

func (c *Caches) all() []*cache {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	return slices.Collect(maps.Values(c.byInstance))
}
