package conclavetest

import "syscall"

// endWithParent stops the node even if a test panics or times out, which skips deferred calls in TestMain.
func endWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
}
