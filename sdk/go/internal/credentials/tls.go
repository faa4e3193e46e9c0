package credentials

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/text"
)

// The positions in tlsSources and tlsContents.
const (
	caCert = iota
	clientCert
	clientKey
	tlsParts
)

var tlsNames = [tlsParts]string{"CA certificate", "client certificate", "client key"}

type (
	tlsSources  [tlsParts]Source
	tlsContents [tlsParts][]byte
	tlsDigests  [tlsParts][sha256.Size]byte
)

func (s tlsSources) read() (contents tlsContents, digests tlsDigests, err error) {
	for part, source := range s {
		if source.IsSet() && err == nil {
			contents[part], err = source.read(tlsNames[part])
			digests[part] = sha256.Sum256(contents[part])
		}
	}
	return contents, digests, err
}

// config trusts only the given CAs, or the system's if there are none.
func (s tlsSources) config(contents tlsContents) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13}

	if s[caCert].IsSet() {
		roots, err := certificates(contents[caCert])
		if err != nil {
			return nil, s.unusable(caCert, err)
		}
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(roots)
	}

	if s[clientCert].IsSet() {
		chain, err := certificates(contents[clientCert])
		if err != nil {
			return nil, s.unusable(clientCert, err)
		}
		identity, err := keyPair(chain, contents[clientKey])
		if err != nil {
			return nil, s.unusable(clientKey, err)
		}

		// With Config.Certificates, a certificate of another CA would silently not be sent.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &identity, nil }
	}
	return config, nil
}

func (s tlsSources) unusable(part int, cause error) error {
	return s[part].unusable(conclaveerr.InvalidArgument, tlsNames[part], cause)
}

// certificates returns the certificates of a saved text as clean PEM.
func certificates(data []byte) (clean []byte, err error) {
	sections, err := text.PEM(data, "CERTIFICATE")
	if err != nil {
		return nil, err
	}

	// A system's bundle may include old certificates that crypto/x509 refuses.
	for _, der := range sections {
		if _, err := x509.ParseCertificate(der); err == nil {
			clean = append(clean, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		}
	}
	if clean == nil {
		return nil, errors.New("it has no valid certificate; convert a PKCS #7 bundle with `openssl pkcs7 -print_certs`")
	}
	return clean, nil
}

func keyPair(chain, savedKey []byte) (tls.Certificate, error) {
	keys, err := text.PEM(savedKey, "PRIVATE KEY")
	if err != nil {
		return tls.Certificate{}, err
	}

	pair, err := tls.X509KeyPair(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keys[0]}))
	if err != nil {
		return pair, fmt.Errorf("it must be the certificate's key in PKCS #8, PKCS #1 or SEC 1 form (%w)", err)
	}
	return pair, nil
}
