package tokenfile

import (
	"fmt"
	"os"
	"syscall"
)

const (
	aclAttribute      = "system.posix_acl_access"
	maxAttributeBytes = 64 << 10
)

func copyACL(model string, file *os.File) error {
	// The package syscall lacks fsetxattr, and the directory's owner could swap the file's name for a link.
	path := fmt.Sprintf("/proc/self/fd/%d", file.Fd())

	acl := make([]byte, maxAttributeBytes)
	if size, err := syscall.Getxattr(model, aclAttribute, acl); err == nil {
		return syscall.Setxattr(path, aclAttribute, acl[:size], 0)
	}

	// The new file may have inherited the directory's default ACL.
	if _, err := syscall.Getxattr(file.Name(), aclAttribute, acl); err == nil {
		return syscall.Removexattr(path, aclAttribute)
	}
	return nil
}
