package local

import (
	"maps"
	"slices"
	"strings"
	"time"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/clock"
	"example.org/conclave/sdk/go/internal/wire"
)

const (
	// This much fits into one WatchKeys request.
	maxStreamUses            = 1_000
	maxStreamAssociatedBytes = 256 << 10

	// After this time a branch key is fetched again, so that the audit log and the usage counts show it every day.
	useLifetime = 24 * time.Hour
)

// use is what the cluster confirms or withdraws, for all entries that share it.
type use struct {
	item     *v1.CachedUse
	identity string
	group    *group
	entries  map[*entry]bool // It is empty once the use has ended.

	created     clock.Instant
	checked     clock.Instant
	age         time.Duration
	isConfirmed bool // It is false while the use may predate a change by this client.
}

// group has the uses of one stream.
type group struct {
	uses            map[*use]bool
	associatedBytes int
	hasNewUse       bool
}

// followUp is what becomes of the tenants of a use that ends.
type followUp bool

const (
	dropTenants   followUp = false
	reloadTenants followUp = true
)

func newUse(result *v1.DerivedBranchKeys, asked clock.Instant) (*use, error) {
	identity, err := wire.Marshal(result.CachedUse)
	if err != nil {
		return nil, err
	}

	return &use{
		item:     result.CachedUse,
		identity: string(identity),
		entries:  map[*entry]bool{},
		created:  asked,
		checked:  asked,
		age:      time.Duration(result.MaxCacheAgeS) * time.Second,
	}, nil
}

func (u *use) hasExpired(now clock.Instant) bool {
	return now >= u.checked+u.age
}

// isAffectedBy also compares aliases, because the change may have taken one from another key.
func (u *use) isAffectedBy(changed *v1.KeyAnswer) bool {
	name := strings.TrimPrefix(u.item.Key, "key:")
	alias := name[strings.LastIndex(name, "/")+1:]
	return u.item.KeyID == changed.KeyID || (changed.Key != nil && slices.Contains(changed.Key.Aliases, alias))
}

func (g *group) hasRoomFor(use *use) bool {
	return len(g.uses) < maxStreamUses && g.associatedBytes+len(use.item.AssociatedData) <= maxStreamAssociatedBytes
}

func (g *group) add(use *use) {
	use.group = g
	g.uses[use] = true
	g.associatedBytes += len(use.item.AssociatedData)
	g.hasNewUse = true
}

func (g *group) remove(use *use) {
	delete(g.uses, use)
	g.associatedBytes -= len(use.item.AssociatedData)
}

// noteChange makes the responses in flight wait for a check. It returns the uses of the key, or of all keys, by stream.
func (c *cache) noteChange(changedKey *v1.KeyAnswer) [][]*use {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	c.changes++

	var streams [][]*use
	for _, group := range c.groups {
		var affected []*use
		for use := range group.uses {
			if changedKey == nil || use.isAffectedBy(changedKey) {
				affected = append(affected, use)
			}
		}
		if len(affected) > 0 {
			streams = append(streams, affected)
		}
	}
	return streams
}

// usesToWatch returns the items of the group's next stream. If there are none, its watcher must end.
func (c *cache) usesToWatch(watched *group) []*use {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	now := clock.Now()
	for use := range watched.uses {
		if use.hasExpired(now) {
			c.endLocked(use, dropTenants)
		}
	}

	watched.hasNewUse = false
	if len(watched.uses) == 0 {
		c.groups = slices.DeleteFunc(c.groups, func(other *group) bool { return other == watched })
	}
	return slices.Collect(maps.Keys(watched.uses))
}

func (c *cache) stateOf(group *group) (hasNewUse, isEmpty bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	return group.hasNewUse, len(group.uses) == 0
}

// confirm applies a check of the uses' own stream.
func (c *cache) confirm(uses []*use, check *v1.WatchKeysAnswer, checked clock.Instant) {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	for position, use := range uses {
		if !check.Unchanged {
			use.age = c.applyWithdrawalLocked(use, check, position)
		}
		use.checked = checked
		use.isConfirmed = true

		if checked >= use.created+useLifetime {
			c.endLocked(use, reloadTenants)
		}
	}
}

// restrict applies a check from outside the uses' stream, which only withdraws and shortens.
func (c *cache) restrict(uses []*use, check *v1.WatchKeysAnswer) {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	for position, use := range uses {
		use.age = min(use.age, c.applyWithdrawalLocked(use, check, position))
	}
}

func (c *cache) withdraw(uses []*use, then followUp) {
	c.mutex.Lock()
	defer c.mutex.Unlock()

	for _, use := range uses {
		c.endLocked(use, then)
	}
}

// applyWithdrawalLocked returns the age that the check gives the use, and ends the use if it gives none.
func (c *cache) applyWithdrawalLocked(use *use, check *v1.WatchKeysAnswer, position int) time.Duration {
	if position < len(check.MaxCacheAgeS) && check.MaxCacheAgeS[position] > 0 {
		return time.Duration(check.MaxCacheAgeS[position]) * time.Second
	}

	c.endLocked(use, followUp(slices.Contains(check.Outdated, uint32(position))))
	return 0
}

// internLocked returns an equal use that is being watched, or starts to watch this one.
func (c *cache) internLocked(offered *use) *use {
	if known := c.uses[offered.identity]; known != nil {
		if !known.hasExpired(clock.Now()) {
			return known
		}
		c.endLocked(known, dropTenants)
	}

	c.uses[offered.identity] = offered
	c.groupWithRoomLocked(offered).add(offered)
	return offered
}

func (c *cache) groupWithRoomLocked(offered *use) *group {
	for _, group := range slices.Backward(c.groups) {
		if group.hasRoomFor(offered) {
			return group
		}
	}

	added := &group{uses: map[*use]bool{}}
	c.groups = append(c.groups, added)
	go watch(c, added)
	return added
}

func (c *cache) endLocked(use *use, then followUp) {
	var tenants []tenant
	for entry := range use.entries {
		c.removeLocked(entry)
		tenants = append(tenants, entry.tenant)
	}

	if then == reloadTenants {
		c.reloader.add(tenants)
	}
}
