// Package credentials reads a client's token and certificates, and reads them again when their files change.
package credentials

import (
	"bytes"
	"crypto/tls"
	"sync"
	"sync/atomic"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/text"
	"example.org/conclave/sdk/go/internal/tokenfile"
)

// Sources says where the credentials are. Without ClientKey, the key is in ClientCert.
type Sources struct {
	Token, CACert, ClientCert, ClientKey Source
}

// A Snapshot has the credentials at one moment. Two snapshots are equal if nothing was replaced between them.
type Snapshot struct {
	// Token points to "" if there is none. fmt never follows a pointer to a string.
	Token *string
	TLS   *tls.Config
}

// A Store has the current credentials. It is safe for concurrent use.
type Store struct {
	tokenSource Source
	tlsSources  tlsSources
	token       atomic.Pointer[string]
	tls         atomic.Pointer[tls.Config]

	// mu orders the replacements, and guards the fields below.
	mu               sync.Mutex
	digests          tlsDigests
	refusedSuccessor *string
}

// Load reads and checks all sources.
func Load(sources Sources) (*Store, error) {
	if sources.ClientKey.IsSet() && !sources.ClientCert.IsSet() {
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, "the client key has no certificate", "set both, or neither")
	}

	s := &Store{
		tokenSource:      sources.Token,
		tlsSources:       tlsSources{sources.CACert, sources.ClientCert, sources.ClientKey},
		refusedSuccessor: new(string),
	}
	if err := s.loadToken(); err != nil {
		return nil, err
	}

	for part, name := range tlsNames {
		if err := s.tlsSources[part].keepIfPipe(name); err != nil {
			return nil, err
		}
	}
	if !sources.ClientKey.IsSet() {
		s.tlsSources[clientKey] = s.tlsSources[clientCert]
	}
	if err := s.loadTLS(); err != nil {
		return nil, err
	}
	return s, nil
}

// Current returns the credentials without reading a file.
func (s *Store) Current() Snapshot { return Snapshot{s.token.Load(), s.tls.Load()} }

// TokenFile returns the token's path, or "" unless the token is in a regular file.
func (s *Store) TokenFile() string { return s.tokenSource.path }

// UseToken replaces the token.
func (s *Store) UseToken(token string) {
	if *s.token.Load() != token {
		s.token.Store(&token)
	}
}

// ReloadTLS returns the configuration for the files' present content.
func (s *Store) ReloadTLS() *tls.Config {
	// A file that is missing or invalid is probably being replaced, so the previous configuration stays.
	_ = s.loadTLS()
	return s.tls.Load()
}

// Reload reports whether there is a token or a certificate other than those that a node has refused.
func (s *Store) Reload(refused Snapshot) (bool, error) {
	if s.TokenFile() != "" {
		if err := s.reloadToken(refused.Token); err != nil {
			return false, err
		}
	}
	return s.ReloadTLS() != refused.TLS || *s.token.Load() != *refused.Token, nil
}

// Successor returns the token that an unfinished renewal of this file has saved, or "".
func Successor(path string) string {
	saved, err := File(tokenfile.TrustedSuccessor(path)).Token()
	if err != nil {
		return ""
	}

	current, err := File(path).Token()
	if err != nil || !IsSameToken(saved, current) {
		return ""
	}
	return saved
}

// IsSameToken reports whether both are API tokens with the same ID.
func IsSameToken(one, other string) bool {
	oneID, _ := text.SplitAPIToken(one)
	otherID, _ := text.SplitAPIToken(other)
	return oneID != nil && bytes.Equal(oneID, otherID)
}

func (s *Store) loadToken() error {
	var token string
	err := s.tokenSource.keepIfPipe("token")
	if err == nil && s.tokenSource.IsSet() {
		token, err = s.tokenSource.Token()
	}

	s.token.Store(&token)
	return err
}

// reloadToken takes the file's token. If that was refused, it takes the one that an interrupted renewal has saved.
func (s *Store) reloadToken(refused *string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	// The successor is read first, because a renewal may move it to the token file at any moment.
	successor := Successor(s.TokenFile())
	token, err := s.tokenSource.Token()
	if err != nil {
		return err
	}

	// A client whose token was revoked must not alternate between the two.
	if successor == *refused {
		s.refusedSuccessor = refused
	}
	if token == *refused && successor != "" && successor != *s.refusedSuccessor {
		token = successor
	}
	s.UseToken(token)
	return nil
}

func (s *Store) loadTLS() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	contents, digests, err := s.tlsSources.read()
	if err != nil || digests == s.digests && s.tls.Load() != nil {
		return err
	}

	config, err := s.tlsSources.config(contents)
	if err == nil {
		s.digests = digests
		s.tls.Store(config)
	}
	return err
}
