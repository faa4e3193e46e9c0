package conclavetest_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"example.org/conclave/sdk/go/conclave"
	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/conclavetest"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestANodeSeparatesItsClientsAndLeavesNothingBehind(t *testing.T) {
	temporary := filepath.Join(t.TempDir(), "Ann's files")
	check(t, os.Mkdir(temporary, 0o700))
	t.Setenv("TMPDIR", temporary)
	t.Setenv("CONCLAVE_CLIENT_CERT", "production.pem")
	node := conclavetest.New(t)

	_, err := node.Setenv(t).Keys.CreateKey(t.Context(), &v1.CreateKeyRequest{Alias: "orders"})
	check(t, err)
	application, err := conclave.New()
	check(t, err)
	defer application.Close()
	_, err = application.Encrypt(t.Context(), "orders", nil, nil)
	check(t, err)

	if _, err := node.Client(t).Encrypt(t.Context(), "orders", nil, nil); !errors.Is(err, conclaveerr.NotFound) {
		t.Errorf("another client gets %v", err)
	}

	check(t, node.Close())
	if _, err := net.Dial("tcp", node.Env()["CONCLAVE_ADDR"]); err == nil {
		t.Error("the node still listens")
	}
	// Only an empty directory can be removed.
	check(t, os.Remove(temporary))
}

func TestAFailedStartNamesItsCause(t *testing.T) {
	for program, want := range map[string]string{"no-such-program": "set CONCLAVE_BIN", "echo": "has exited:\ndev --dir"} {
		t.Setenv("CONCLAVE_BIN", program)
		if _, err := conclavetest.Start(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", program, err, want)
		}
	}
}
