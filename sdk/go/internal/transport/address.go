package transport

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/text"
)

const defaultPort = "7400"

var schemes = []string{"https", "grpcs", "tls", "tcp"}

// ParseAddresses reads lists of HOST[:PORT], with or without https://, and returns at least one HOST:PORT.
func ParseAddresses(lists []string) ([]string, error) {
	const next = "give the addresses of the nodes to WithAddrs, or in CONCLAVE_ADDR"

	var addresses []string
	for i, typed := range strings.Fields(strings.ReplaceAll(text.Typed(strings.Join(lists, ",")), ",", " ")) {
		address, ok := parseAddress(text.Typed(typed))
		if !ok {
			// The address itself may contain a password.
			return nil, conclaveerr.New(conclaveerr.InvalidArgument, fmt.Sprintf("address %d is not HOST:PORT", i+1), next)
		}
		addresses = append(addresses, address)
	}

	if addresses == nil {
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, "no node is given", next)
	}
	return addresses, nil
}

func parseAddress(address string) (string, bool) {
	if !strings.Contains(address, "//") {
		address = "https://" + address
	}
	parsed, err := url.Parse(address)
	if err != nil || !slices.Contains(schemes, parsed.Scheme) || parsed.User != nil || strings.Trim(parsed.Path, "/") != "" {
		return "", false
	}

	host := parsed.Hostname()
	lacksBrackets := strings.Contains(host, ":") && !strings.HasPrefix(parsed.Host, "[")
	port := cmp.Or(parsed.Port(), defaultPort)
	number, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(host, port), host != "" && !lacksBrackets && err == nil && number != 0
}
