package conclave

import (
	"log/slog"
	"os"
	"time"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/credentials"
	"example.org/conclave/sdk/go/internal/local"
)

const defaultTimeout = 10 * time.Second

// An Option is a setting for [New]. An empty value is an error, so that a mistake does not select the environment's.
type Option func(*settings)

// WithAddrs sets the nodes, each as HOST or HOST:PORT. A single address may be that of a load balancer.
func WithAddrs(addrs ...string) Option {
	return func(s *settings) { s.addrs = append([]string{}, addrs...) }
}

// WithCACertFile trusts the CAs in this PEM file instead of the system's. Each new connection reads the file again.
func WithCACertFile(path string) Option {
	return func(s *settings) { s.sources.CACert = s.file("WithCACertFile", path) }
}

// WithCACertPEM trusts these CAs instead of the system's.
func WithCACertPEM(pem []byte) Option {
	return func(s *settings) { s.sources.CACert = credentials.Value(string(pem)) }
}

// WithToken authenticates with an API token, a login token or a JWT.
func WithToken(token string) Option {
	return func(s *settings) { s.sources.Token = credentials.Value(token) }
}

// WithTokenFile authenticates with the token in a file. If a node refuses the token, the client reads the file again.
func WithTokenFile(path string) Option {
	return func(s *settings) { s.sources.Token = s.file("WithTokenFile", path) }
}

// WithTokenRenewal runs [Client.RenewTokenFile] in the background whenever half of the token's lifetime remains.
// Processes can share the file, but a copy of it stops working an hour after a renewal.
func WithTokenRenewal() Option {
	return func(s *settings) { s.renewsToken = true }
}

// WithClientCertFiles presents a certificate with its unencrypted key. The two PEM files may be the same one.
// Each new connection reads them again.
func WithClientCertFiles(cert, key string) Option {
	return func(s *settings) {
		s.sources.ClientCert = s.file("WithClientCertFiles", cert)
		s.sources.ClientKey = s.file("WithClientCertFiles", key)
	}
}

// WithClientCertPEM presents a certificate with its unencrypted key.
func WithClientCertPEM(cert, key []byte) Option {
	return func(s *settings) {
		s.sources.ClientCert = credentials.Value(string(cert))
		s.sources.ClientKey = credentials.Value(string(key))
	}
}

// WithInstance selects the instance in which the client names and creates keys.
func WithInstance(instance string) Option {
	return func(s *settings) { s.instance = &instance }
}

// WithTimeout limits each call with all its retries. The default is 10 seconds. A context can only shorten that.
func WithTimeout(timeout time.Duration) Option {
	return func(s *settings) {
		s.require(timeout > 0, "WithTimeout needs a positive duration")
		s.timeout = timeout
	}
}

// WithCacheSize sets how many entries local encryption keeps for each instance. See [CacheStats].
func WithCacheSize(entries int) Option {
	return func(s *settings) {
		s.require(entries > 0, "the cache size must be at least 1")
		s.cacheSize = entries
	}
}

// WithLogger sets where the failures of [WithTokenRenewal] go. The default is [slog.Default].
func WithLogger(logger *slog.Logger) Option {
	return func(s *settings) { s.logger = logger }
}

// WithoutEnvironment ignores the CONCLAVE_ variables.
func WithoutEnvironment() Option {
	return func(s *settings) { s.ignoresEnvironment = true }
}

type settings struct {
	addrs              []string
	sources            credentials.Sources
	instance           *string
	timeout            time.Duration
	cacheSize          int
	renewsToken        bool
	logger             *slog.Logger
	ignoresEnvironment bool

	invalid error
}

func newSettings(options []Option) (*settings, error) {
	s := &settings{timeout: defaultTimeout, cacheSize: local.DefaultCacheSize}
	for _, option := range options {
		option(s)
	}

	if !s.ignoresEnvironment {
		s.fillFromEnvironment()
	}
	return s, s.invalid
}

// fillFromEnvironment treats an empty variable as unset.
func (s *settings) fillFromEnvironment() {
	if s.addrs == nil {
		s.addrs = []string{os.Getenv("CONCLAVE_ADDR")}
	}
	if instance := os.Getenv("CONCLAVE_INSTANCE"); s.instance == nil && instance != "" {
		s.instance = &instance
	}
	if !s.sources.CACert.IsSet() {
		s.sources.CACert = credentials.File(os.Getenv("CONCLAVE_CA_CERT"))
	}

	if !s.sources.Token.IsSet() && !s.sources.ClientCert.IsSet() {
		s.sources.Token = credentials.File(os.Getenv("CONCLAVE_TOKEN_FILE"))
		s.sources.ClientCert = credentials.File(os.Getenv("CONCLAVE_CLIENT_CERT"))
		s.sources.ClientKey = credentials.File(os.Getenv("CONCLAVE_CLIENT_KEY"))
	}
}

func (s *settings) file(option, path string) credentials.Source {
	s.require(path != "", option+" has an empty path")
	return credentials.File(path)
}

func (s *settings) require(holds bool, problem string) {
	if !holds {
		s.invalid = conclaveerr.New(conclaveerr.InvalidArgument, problem, "correct the option, or leave it out")
	}
}
