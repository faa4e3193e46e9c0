//go:build !linux

package clock

// Now returns the present instant.
func Now() Instant {
	return estimate()
}
