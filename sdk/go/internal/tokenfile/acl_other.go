//go:build unix && !linux

package tokenfile

import "os"

// copyACL leaves the ACL that the file has inherited. The standard library cannot read one on these systems.
func copyACL(string, *os.File) error { return nil }
