package oncall

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestPlay runs one script, in namespaces of its own.
func TestPlay(t *testing.T) {
	text := os.Getenv("ONCALL_SCRIPT")
	if text == "" || !harness.Inside(t) {
		return
	}
	// A pasted command must reach nothing but the clusters of this test.
	links, err := net.Interfaces()
	if err != nil || slices.ContainsFunc(links, func(link net.Interface) bool { return link.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		t.Fatalf("the network is not private: %v, %v", links, err)
	}
	s, err := parse(text)
	if err != nil {
		t.Fatal(err)
	}
	newWorld(t, s.shapes).play(s.steps)
}

var faultLine = regexp.MustCompile(`FAULT ([a-z-]+):`)

// play runs a script in another process. It returns the name of the check that has failed, if any, and the log.
func play(t *testing.T, s script) (check, log string) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPlay$", "-test.v", "-test.timeout=30m")
	cmd.Env = append(os.Environ(), "ONCALL_SCRIPT="+s.String())
	out, err := cmd.CombinedOutput()
	switch found := faultLine.FindSubmatch(out); {
	case found != nil:
		check = string(found[1])
	case err != nil:
		check = "test"
	case strings.Contains(string(out), "--- SKIP"):
		t.Skip(string(out))
	}
	return check, string(out)
}

func number(variable string, usual int) int {
	if given, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return given
	}
	return usual
}

func TestDrawn(t *testing.T) {
	t.Parallel()
	for n := range number("ONCALL_CASES", 2) {
		seed := number("ONCALL_SEED", 1) + n
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := draw(uint64(seed))
			if os.Getenv("ONCALL_CASES") == "" {
				// Whole cases wait for minutes.
				s.steps = s.steps[:4]
			}
			check, log := play(t, s)
			if check == "" {
				return
			}
			t.Errorf("%s\n%s", s, log)
			if number("ONCALL_SHRINK", 1) != 0 {
				t.Logf("ONCALL_SCRIPT='%s'", shrink(s, func(s script) bool { again, _ := play(t, s); return again == check }))
			}
		})
	}
}

// scripts have done harm. Those that name a check fail it with release 1.2.0.
var scripts = []struct{ name, check, text string }{
	{"stale-survivor", "lost-unsaid", "three lone; down prod 0; write prod 0; revoke prod 0; lose-quorum prod 0"},
	{"practice-copy", "", "lone lone; practise prod 0; outage prod 0"},
	{"copy-in-outage", "", "lone lone; back-up prod 2; practise-in-outage prod 0; undo prod 0; paste prod 0"},
	{"earlier-deletions", "", "lone lone; write prod 0; delete prod 0; write prod 1; delete prod 2; undo prod 1; paste prod 0"},
	{"pasted-advice", "", "lone lone; rekey staging 0; paste staging 0"},
	{"stale-lock", "", "lone lone; lose-cluster prod 1"},
	{"gate", "", "three lone; gate prod 3"},
	{"hang", "", "three lone; hang prod 0; revoke prod 0; mend prod 0"},
	{"split-brain", "", "three lone; refound prod 0"},
	{"abandoned-users", "", "lone lone; roll-back prod 0"},
	{"last-user", "", "lone lone; lose-cluster prod 8"},
	{"recovery-beside", "", "one-url lone; recover-hastily prod 0"},
	{"replaced-behind-one-url", "", "one-url lone; wipe prod 0"},
	{"retention", "", "lone lone; back-up prod 7; prune prod 0"},
	{"accepted-loss", "lost-unsaid", "three lone; down prod 3; revoke prod 0; lose-quorum prod 3"},
	{"deleted-user", "users-unsaid", "lone lone; lose-cluster prod 9"},
	{"old-users", "users-unsaid", "lone lone; lose-cluster prod 21"},
	{"second-restore", "revision-reused", "lone lone; restore-twice prod 0; restore-twice prod 0"},
	{"restore-after-recovery", "revision-reused", "three lone; restore-twice prod 1; restore-twice prod 1"},
	{"restore-recover-restore", "revision-reused", "lone lone; restore-twice prod 2"},
	{"copied-database", "copy-stale", "lone lone; copy-db prod 0; copy-db prod 0; copy-db prod 1"},
}

// TestScripts passes if no script does harm. With ONCALL_HARMFUL, which names the binary of release 1.2.0, each
// that names a check must fail it.
func TestScripts(t *testing.T) {
	if os.Getenv("ONCALL_CASES") == "" {
		t.Skip("skipped: this runs in the step oncall of .ci/long")
	}
	harmful := os.Getenv("ONCALL_HARMFUL")
	if harmful != "" {
		t.Setenv("TARGET_BIN", harmful)
	}
	t.Run("all", func(t *testing.T) {
		for _, one := range scripts {
			t.Run(one.name, func(t *testing.T) {
				if harmful != "" && one.check == "" {
					t.Skip("skipped: that release passes")
				}
				t.Parallel()
				s, err := parse(one.text)
				if err != nil {
					t.Fatal(err)
				}
				if check, log := play(t, s); harmful == "" && check != "" || harmful != "" && check != one.check {
					t.Errorf("the check that has failed is %q\n%s", check, log)
				}
			})
		}
	})
}

func TestShrink(t *testing.T) {
	s := draw(1)
	if again, err := parse(s.String()); err != nil || again.String() != s.String() {
		t.Fatalf("%s is read as %s: %v", s, again, err)
	}
	needed := []step{s.steps[2], s.steps[7]}
	short := shrink(s, func(s script) bool { return slices.Contains(s.steps, needed[0]) && slices.Contains(s.steps, needed[1]) })
	if !slices.Equal(short.steps, needed) {
		t.Fatalf("%s is shrunk to %s", s, short)
	}
}

func TestSuggested(t *testing.T) {
	const said = "run `mainstay get 'a b'`, `rm -r x`, `mainstay restore --from x` or `mainstay del KEY`\n" +
		"Try:   mainstay status\n  mainstay lease list | sh\nFor earlier deletions too, add their revision: --before 4\n"
	if found := fmt.Sprintf("%q", suggested(said, []string{"undo"})); found != `[["undo" "--before" "4"] ["get" "a b"] ["status"]]` {
		t.Fatal(found)
	}
}
