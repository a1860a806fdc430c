package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstay.dev/tests/interop/suite/harness"
)

const prompts = "Password of ann: \nType password of ann again for confirmation: "

// TestPasswordPrompts runs `user add`, which asks twice before it connects, with etcd's etcdctl and with ours.
func TestPasswordPrompts(t *testing.T) {
	t.Parallel()
	programs := map[string][]string{"etcd": {harness.MustCtl(t, "etcdctl", "3.7")}}
	if target := harness.MustTarget(t); target.IsMainstay() {
		programs["mainstay"] = []string{target.Path, "etcdctl"}
	}
	for name, program := range programs {
		addUser := func(t *testing.T) *exec.Cmd {
			args := slices.Concat(program[1:], []string{"user", "add", "ann", "--endpoints=unix://" + t.TempDir() + "/nobody"})
			return exec.CommandContext(harness.Context(t, time.Minute), program[0], args...)
		}
		t.Run(name+"/pipe", func(t *testing.T) {
			cmd := addUser(t)
			var errors strings.Builder
			cmd.Stdin, cmd.Stderr = strings.NewReader("one\r\ntwo\r\n"), &errors
			shown, _ := cmd.Output()
			if string(shown) != prompts+"\n" || !strings.HasSuffix(errors.String(), "Error: given passwords are different\n") {
				t.Fatalf("%q, and on standard error %q", shown, errors.String())
			}
		})
		t.Run(name+"/interrupted", func(t *testing.T) { interruptPrompt(t, addUser(t)) })
	}
}

// interruptPrompt answers the first prompt, and presses Ctrl-C at the second.
func interruptPrompt(t *testing.T, cmd *exec.Cmd) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	check(err)
	defer keyboard.Close()
	check(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	check(err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	check(err)
	defer terminal.Close()
	echoes := func() bool {
		modes, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
		check(err)
		return modes.Lflag&unix.ECHO != 0
	}
	cmd.Stdin, cmd.SysProcAttr = terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	output, err := cmd.StdoutPipe()
	check(err)
	check(cmd.Start())
	first, second, _ := strings.Cut(prompts, "\n")
	for _, step := range []struct{ prompt, keys string }{{first, "secret\n"}, {"\n" + second, "sec\x03"}} {
		shown := make([]byte, len(step.prompt))
		if _, err := io.ReadFull(output, shown); err != nil || string(shown) != step.prompt {
			t.Fatalf("%q, not %q: %v", shown, step.prompt, err)
		}
		for limit := time.Now().Add(time.Minute); echoes(); time.Sleep(time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatal("the password would be shown")
			}
		}
		_, err = keyboard.WriteString(step.keys)
		check(err)
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 255 || !echoes() {
		t.Fatalf("%v, and the echo is on: %v", err, echoes())
	}
}
