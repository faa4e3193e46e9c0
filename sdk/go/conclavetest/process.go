package conclavetest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	processTimeout = 2 * time.Minute
	pollInterval   = 50 * time.Millisecond
)

// process is a running `conclave dev`.
type process struct {
	logFile string
	envFile string
	cancel  context.CancelFunc
	exited  chan struct{}
}

func startProcess(directory string) (*process, error) {
	log, err := os.Create(filepath.Join(directory, "dev.log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()

	data := filepath.Join(directory, "dev")
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{logFile: log.Name(), envFile: filepath.Join(data, "env"), cancel: cancel, exited: make(chan struct{})}

	program := cmp.Or(os.Getenv(programVariable), "conclave")
	command := exec.CommandContext(ctx, program, "dev", "--dir", data, "--nodes", "1", "--base-port", "0")
	command.Env = slices.DeleteFunc(os.Environ(), isSetting)
	command.Stdout = log
	command.Stderr = log
	command.SysProcAttr = endWithParent()
	// Killing the command would leave its node running.
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	command.WaitDelay = processTimeout

	started := make(chan error)
	go func() {
		// Linux signals the child when the thread that has started it ends.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()

		started <- command.Start()
		command.Wait()
		close(p.exited)
	}()

	if err := <-started; err != nil {
		cancel()
		return nil, fmt.Errorf("%w; add conclave to the PATH, or set %s to its absolute path", err, programVariable)
	}
	return p, nil
}

// waitUntilReady returns the connection variables.
func (p *process) waitUntilReady(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()

	for !slices.Contains(strings.Split(p.output(), "\n"), "ready") {
		select {
		case <-p.exited:
			return nil, fmt.Errorf("conclave dev has exited:\n%s", p.output())
		case <-ctx.Done():
			return nil, fmt.Errorf("conclave dev has not started: %w\n%s", ctx.Err(), p.output())
		case <-time.After(pollInterval):
		}
	}

	script, err := os.ReadFile(p.envFile)
	return connectionVariables(string(script)), err
}

func (p *process) stop() {
	p.cancel()
	<-p.exited
}

func (p *process) output() string {
	output, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	return string(output)
}

// connectionVariables reads lines of the form `export NAME=VALUE`, whose values may be in the shell's single quotes.
func connectionVariables(script string) map[string]string {
	unquote := strings.NewReplacer(`'\''`, "'", "'", "")

	variables := map[string]string{}
	for line := range strings.SplitSeq(script, "\n") {
		name, value, _ := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		if name == addrVariable || name == caCertVariable || name == tokenFileVariable {
			variables[name] = unquote.Replace(value)
		}
	}
	return variables
}
