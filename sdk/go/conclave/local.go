package conclave

import (
	"context"
	"fmt"
	"slices"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/local"
	"example.org/conclave/sdk/go/internal/message"
)

// LocalCipher encrypts, decrypts and indexes in this process, with branch keys that its client caches until the cluster
// withdraws them. It is safe for concurrent use.
//
// The key must allow caching and have message format 2, and the caller must be allowed both to encrypt and to decrypt.
// Otherwise each message takes a call, except that encrypting fails with [conclaveerr.KeyKind] if the key has format 1 and
// allows no caching, as a new key does. See `conclave manual clients/local-encryption`.
//
// If one of several records fails, the error has its position in Details["record"], and there are no results.
type LocalCipher struct {
	key    string
	cipher *local.Cipher
}

// LocalOption is a setting for [Client.Local].
type LocalOption func(*local.Settings)

// Record is a stored ciphertext, with the values to which it is bound.
type Record struct {
	Ciphertext     []byte
	AssociatedData []byte
	RecordID       []byte
}

// Reencrypted replaces a stored ciphertext and its index value.
type Reencrypted struct {
	Message []byte
	Index   []byte
}

// CacheStats are the counters of a client's cache, added up over its instances.
type CacheStats struct {
	// Hits counts how often branch keys were found in the cache.
	Hits uint64
	// Misses counts how often a key had to come from a node instead.
	Misses uint64
	// Evictions counts the entries that were dropped to make room. If it rises steadily, use [WithCacheSize].
	Evictions uint64
	// Entries is the number of tenants whose branch keys are cached.
	Entries int
	// Capacity is the size of the cache, which applies to each instance.
	Capacity int
}

// WithKeyContext encrypts under a key that is derived for this context, like --context on the command line.
func WithKeyContext(keyContext []byte) LocalOption {
	return func(settings *local.Settings) { settings.Context = string(keyContext) }
}

// WithPreviousKeys also decrypts and looks up the rows of these keys, while an alias moves to another key.
func WithPreviousKeys(keys ...string) LocalOption {
	return func(settings *local.Settings) { settings.PreviousKeys = append(settings.PreviousKeys, keys...) }
}

// WithAcceptUnbound decrypts a remote ciphertext even if it comes with a record ID or could be a wrapped branch key.
// Use it only while a column moves to local encryption.
func WithAcceptUnbound() LocalOption {
	return func(settings *local.Settings) { settings.AcceptUnbound = true }
}

// Local returns a cipher for a key ID or alias. It makes no call.
func (c *Client) Local(key string, options ...LocalOption) (*LocalCipher, error) {
	var settings local.Settings
	for _, apply := range options {
		apply(&settings)
	}

	// A node takes an empty name for any key.
	if key == "" || slices.Contains(settings.PreviousKeys, "") {
		problem := "the key, or a name in WithPreviousKeys, is empty"
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, problem, "pass each key's ID or alias")
	}
	return &LocalCipher{key, local.NewCipher(c.caller, c.caches, key, settings)}, nil
}

// CacheStats returns the counters of the cache that the client's local ciphers share.
func (c *Client) CacheStats() CacheStats {
	return CacheStats(c.caches.Stats())
}

// Encrypt encrypts up to 16 MiB. Decrypting needs the same associated data and record ID, which may be nil.
//
// The cluster sees the associated data and applies the conditions of role bindings to it, so each value has its own
// branch keys. Put a value that differs in each message, such as a row's primary key, into the record ID.
func (l *LocalCipher) Encrypt(ctx context.Context, plaintext, associatedData, recordID []byte) ([]byte, error) {
	return l.cipher.Encrypt(ctx, plaintext, associatedData, recordID)
}

// Decrypt decrypts a message of either format or a ciphertext of [Client.Encrypt], also in hex or base64.
func (l *LocalCipher) Decrypt(ctx context.Context, ciphertext, associatedData, recordID []byte) ([]byte, error) {
	return l.cipher.Decrypt(ctx, local.Record{Ciphertext: ciphertext, AssociatedData: associatedData, RecordID: recordID})
}

// DecryptMany is like [LocalCipher.Decrypt], but fetches the missing branch keys of up to 1,000 records in one call.
func (l *LocalCipher) DecryptMany(ctx context.Context, records []Record) ([][]byte, error) {
	return l.cipher.DecryptMany(ctx, localRecords(records))
}

// Load fetches the branch keys for these values of the associated data, so that they are there in an outage.
// If one is refused, the others are loaded nevertheless.
func (l *LocalCipher) Load(ctx context.Context, tenants [][]byte) error {
	return l.cipher.Load(ctx, tenants)
}

// Index returns the 36 bytes to store beside an encrypted value, so that [LocalCipher.Lookup] finds its row.
func (l *LocalCipher) Index(ctx context.Context, column string, value, associatedData []byte) ([]byte, error) {
	return l.cipher.Index(ctx, column, value, associatedData)
}

// Lookup returns every index value that a row with this value can have: one for each enabled version, oldest first.
// Those of the previous keys come before those of the cipher's key.
func (l *LocalCipher) Lookup(ctx context.Context, column string, value, associatedData []byte) ([][]byte, error) {
	return l.cipher.Lookup(ctx, column, value, associatedData)
}

// Reencrypt encrypts the records again, under the version that is primary during this call.
func (l *LocalCipher) Reencrypt(ctx context.Context, records []Record) ([][]byte, error) {
	results, err := l.cipher.Reencrypt(ctx, localRecords(records), "")

	var messages [][]byte
	for _, result := range results {
		messages = append(messages, result.Message)
	}
	return messages, err
}

// ReencryptIndexed is like [LocalCipher.Reencrypt], and also indexes each plaintext.
//
// After a rotation, it first waits until all clients index under the new version, which takes about the key's cache age.
// If the context's deadline comes earlier, it fails at once with [conclaveerr.VersionState] and the time in RetryAfter.
func (l *LocalCipher) ReencryptIndexed(ctx context.Context, column string, records []Record) ([]Reencrypted, error) {
	if err := message.CheckIndexed(column, nil); err != nil {
		return nil, err
	}
	results, err := l.cipher.Reencrypt(ctx, localRecords(records), column)

	var rows []Reencrypted
	for _, result := range results {
		rows = append(rows, Reencrypted(result))
	}
	return rows, err
}

// Rewrap moves remote ciphertexts and messages of format 1 to their key's primary version, without seeing a plaintext.
// Messages that shared a branch key still share it, also across calls of one client.
func (l *LocalCipher) Rewrap(ctx context.Context, records []Record) ([][]byte, error) {
	return l.cipher.Rewrap(ctx, localRecords(records))
}

// Format prints only the name of the key, whatever the verb.
func (l LocalCipher) Format(state fmt.State, _ rune) {
	fmt.Fprintf(state, "conclave.LocalCipher(%s)", l.key)
}

func localRecords(records []Record) []local.Record {
	converted := make([]local.Record, len(records))
	for position, record := range records {
		converted[position] = local.Record(record)
	}
	return converted
}
