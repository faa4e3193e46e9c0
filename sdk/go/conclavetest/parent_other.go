//go:build !linux

package conclavetest

import "syscall"

// endWithParent has nothing to set, because nodes run only on Linux.
func endWithParent() *syscall.SysProcAttr {
	return nil
}
