package local

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/message"
	"example.org/conclave/sdk/go/internal/transport"
)

// Reencrypted replaces a stored ciphertext.
type Reencrypted struct {
	Message, Index []byte
}

// Reencrypt also indexes each plaintext, unless the column is empty.
func (c *Cipher) Reencrypt(ctx context.Context, records []Record, column string) ([]Reencrypted, error) {
	return inChunks(ctx, records, func(ctx context.Context, rows []row) ([]Reencrypted, error) {
		for {
			results, wait, err := c.tryReencrypt(ctx, rows, column)
			if err != nil || wait == 0 {
				return results, err
			}
			if err := c.waitForWriters(ctx, wait); err != nil {
				return nil, err
			}
		}
	})
}

// tryReencrypt returns either the results, or the time after which all writers index under the primary version.
func (c *Cipher) tryReencrypt(ctx context.Context, rows []row, column string) ([]Reencrypted, time.Duration, error) {
	grants, err := c.freshGrants(ctx, rows, column != "")
	if err != nil {
		return nil, 0, err
	}
	for need, grant := range grants {
		if need.purpose == toRead && grant.keys != nil && grant.keys.ReencryptAfter > 0 {
			return nil, grant.keys.ReencryptAfter, nil
		}
	}

	plaintexts, err := c.decryptRows(ctx, rows)
	if err != nil {
		return nil, 0, err
	}

	var results []Reencrypted
	for offset, row := range rows {
		result, wait, err := c.reencryptRow(ctx, grants, row, plaintexts[offset], column)
		if err != nil || wait > 0 {
			return nil, wait, atRecord(row.position, err)
		}
		results = append(results, result)
	}
	return results, 0, nil
}

// freshGrants ignores the cache, which may not have learned of another client's rotation yet.
func (c *Cipher) freshGrants(ctx context.Context, rows []row, isIndexed bool) (map[need]grant, error) {
	var writers []need
	for _, row := range rows {
		writers = append(writers, c.need(c.names.current, row.associatedData, toEncrypt))
	}
	grants, err := c.cache.fetchUnlessWithheld(ctx, c.caller, writers)
	if err != nil || !isIndexed {
		return grants, err
	}

	// A key that writes format 1 has separate keys for its index.
	var missing []need
	for _, writer := range writers {
		indexer := need{writer.tenant, toRead}
		if grants[indexer] = grants[writer]; grants[indexer] == (grant{}) {
			missing = append(missing, indexer)
		}
	}
	fetched, err := c.cache.fetchUnlessWithheld(ctx, c.caller, missing)
	maps.Copy(grants, fetched)
	return grants, err
}

func (c *Cipher) reencryptRow(ctx context.Context, grants map[need]grant, row row, plaintext []byte, column string) (result Reencrypted, wait time.Duration, err error) {
	writer := c.need(c.names.current, row.associatedData, toEncrypt)
	indexer := need{writer.tenant, toRead}
	if refusal := cmp.Or(grants[writer].refusal, grants[indexer].refusal); refusal != nil {
		return result, 0, refusal
	}

	if column != "" {
		if err := message.CheckIndexed(column, plaintext); err != nil {
			return result, 0, err
		}
		result.Index, wait, err = c.indexWith(ctx, grants[indexer].keys, indexer, column, plaintext)
		if err != nil || wait > 0 {
			return result, wait, err
		}
	}

	result.Message, err = c.encryptWith(ctx, grants[writer].keys, writer, plaintext, row.recordID)
	return result, 0, err
}

func (c *Cipher) waitForWriters(ctx context.Context, wait time.Duration) error {
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline && time.Until(deadline) < wait {
		problem := fmt.Sprintf("clients may index under an older version of the key %s for another %v", c.names.current, wait)
		err := conclaveerr.New(conclaveerr.VersionState, problem, "re-encrypt after that time, or pass a later deadline")
		err.RetryAfter = wait
		return err
	}

	// The wait can take hours, so closing the client ends it too.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(c.caller.Cluster.Context(), cancel)
	defer stop()

	if !transport.Sleep(ctx, wait) {
		return transport.ContextError(ctx)
	}
	return nil
}
