package starter

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const timeout = time.Minute

func shell(t *testing.T, log, script string) *Process {
	t.Helper()
	p, err := Start(exec.Command("sh", "-c", script), Options{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func TestReadinessComesFromThisStart(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	first := shell(t, log, "trap '' TERM; echo listens at here; exec sleep 600")
	if found, err := first.AwaitLog(t.Context(), timeout, `listens at (\w+)\n`); found != "here" {
		t.Fatal(found, err)
	}
	if _, err := first.AwaitLog(t.Context(), time.Millisecond, "never"); err == nil {
		t.Error("ready without the line")
	}
	if err := first.Stop(time.Millisecond); err == nil || first.Running() {
		t.Errorf("a process that ignores SIGTERM: %v, running: %v", err, first.Running())
	}
	_, err := shell(t, log, "echo no such flag >&2; exit 2").AwaitLog(t.Context(), timeout, "listens")
	if err == nil || !strings.Contains(err.Error(), "exit status 2") || !strings.HasSuffix(err.Error(), "\nno such flag") {
		t.Errorf("a second start with the same file: %v", err)
	}
}

func TestServesNeedsStatusOK(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer right" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	for token, isReady := range map[string]bool{"right": true, "wrong": false, "": false} {
		if err := Serves(server.URL, token)(t.Context()); (err == nil) != isReady {
			t.Errorf("%q: %v", token, err)
		}
	}
}

func TestPanicsAreFound(t *testing.T) {
	for script, want := range map[string]string{
		`echo '{"msg":"ready"}'`: "",
		`echo {}; echo "thread 'net-0' (7) panicked at a.rs:1:1:"; echo why`: " panicked at a.rs:1:1:\nwhy\n",
	} {
		p := shell(t, filepath.Join(t.TempDir(), "log"), script)
		if err := p.WaitExit(timeout); err != nil || p.Panic() != want {
			t.Errorf("%s: found %q, %v", script, p.Panic(), err)
		}
	}
}

func TestProcessEndsWithItsParent(t *testing.T) {
	const isParent = "STARTER_TEST_IS_PARENT"
	if os.Getenv(isParent) != "" {
		child := exec.Command("sleep", "600")
		child.Stdout = os.Stdout
		if p, err := Start(child, Options{}); err == nil {
			fmt.Println("started")
			_ = p.WaitExit(timeout)
		}
		return
	}
	output, input, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stdout = append(os.Environ(), isParent+"=1"), input
	parent, err := Start(cmd, Options{})
	if err != nil {
		t.Fatal(err)
	}
	input.Close()
	_ = output.SetReadDeadline(time.Now().Add(timeout))
	line, _ := bufio.NewReader(output).ReadString('\n')
	parent.Kill()
	// The child has inherited the pipe, which therefore ends only when the child does.
	if _, err := io.ReadAll(output); line != "started\n" || err != nil {
		t.Fatalf("%q, %v", line, err)
	}
}

func TestReadingsAgreeWithTheKernel(t *testing.T) {
	p := shell(t, "", "exec sleep 600")
	resident, _ := Resident(os.Getpid())
	peak, _ := Peak(os.Getpid())
	if resident < 1<<20 || peak < 1<<20 {
		t.Errorf("resident %d, peak %d", resident, peak)
	}
	var used time.Duration
	for begun := time.Now(); used == 0 && time.Since(begun) < timeout; time.Sleep(time.Millisecond) {
		used, _ = CPUTime(p.Pid())
	}
	p.Kill()
	state := p.Cmd.ProcessState
	// The kernel's totals are rounded.
	if total := state.UserTime() + state.SystemTime(); used == 0 || used > total+time.Millisecond {
		t.Errorf("%v of %v", used, total)
	}
	if _, err := CPUTime(p.Pid()); err == nil {
		t.Error("a process that has ended has a clock")
	}
}

// Tests also start processes with Pdeathsig themselves, on threads that Start may take later.
func TestTheEndOfAProcessKillsNoOther(t *testing.T) {
	var others []*exec.Cmd
	for range 20 {
		other := exec.Command("sleep", "600")
		other.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
		others = append(others, other)
		p, err := Start(exec.Command("true"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		<-p.exited
	}
	for _, other := range others {
		_ = other.Process.Signal(syscall.SIGTERM)
		if err := other.Wait(); fmt.Sprint(err) != "signal: terminated" {
			t.Fatalf("another process has ended early: %v", err)
		}
	}
}

func TestAKeptPortIsOnlyForItsServer(t *testing.T) {
	kept := map[string]bool{}
	for range 200 {
		kept[KeepAddress(t)] = true
	}
	// Without the reservations, some of so many listeners would get one of the ports.
	for range 2000 {
		other, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if other.Close(); kept[other.Addr().String()] {
			t.Fatalf("%s was given away", other.Addr())
		}
	}
	address := KeepAddress(t)
	for range 2 {
		if Listens("tcp", address)(t.Context()) == nil {
			t.Fatal("a connection is accepted without a server")
		}
		server, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(Listens("tcp", address)(t.Context()), server.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWithinReturnsTheLastResult(t *testing.T) {
	tries := 0
	third := func() error {
		if tries++; tries < 3 {
			return io.EOF
		}
		return nil
	}
	if err := Within(0, third); err != io.EOF {
		t.Errorf("after the timeout: %v", err)
	}
	if err := Within(timeout, third); err != nil || tries != 3 {
		t.Errorf("after %d tries: %v", tries, err)
	}
}
