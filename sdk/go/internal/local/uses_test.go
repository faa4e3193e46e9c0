package local

import (
	"testing"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/clock"
	"example.org/conclave/sdk/go/internal/message"
	"example.org/conclave/sdk/go/internal/transport"
)

var orders = tenant{key: "orders"}

// idleCache starts neither a watcher nor a reloader.
func idleCache() *cache {
	idle := newCache(transport.Caller{}, DefaultCacheSize)
	idle.groups = []*group{{uses: map[*use]bool{}}}
	idle.reloader.isRunning = true
	return idle
}

func insertOrders(t *testing.T, cache *cache) []*use {
	offered, err := newUse(&v1.DerivedBranchKeys{CachedUse: &v1.CachedUse{Key: orders.key}, MaxCacheAgeS: 3_600}, clock.Now())
	if err != nil {
		t.Fatal(err)
	}

	cache.insert(orders, &message.BranchKeys{}, offered, cache.ticket())
	return []*use{offered}
}

func TestAConfirmedTenantIsReloadedAfterADay(t *testing.T) {
	cache := idleCache()
	uses := insertOrders(t, cache)
	unchanged := &v1.WatchKeysAnswer{Unchanged: true}

	cache.confirm(uses, unchanged, clock.Now()+useLifetime/2)
	if !cache.has(orders) {
		t.Error("dropped after half a day")
	}

	cache.confirm(uses, unchanged, clock.Now()+useLifetime)
	if cache.has(orders) || !cache.reloader.takeQueue()[orders] {
		t.Error("not reloaded after a day")
	}
}

func TestAnOldStreamNeitherRestoresAWithdrawnUseNorEndsItsSuccessor(t *testing.T) {
	cache := idleCache()
	old := insertOrders(t, cache)
	cache.withdraw(old, dropTenants)

	cache.confirm(old, &v1.WatchKeysAnswer{MaxCacheAgeS: []uint32{3_600}}, clock.Now())
	if cache.has(orders) {
		t.Error("a late confirmation has restored the tenant")
	}

	insertOrders(t, cache)
	cache.confirm(old, &v1.WatchKeysAnswer{MaxCacheAgeS: []uint32{0}}, clock.Now())
	if !cache.has(orders) {
		t.Error("a late withdrawal has ended the new use")
	}
}
