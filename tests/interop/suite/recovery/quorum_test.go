package recovery

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// keys is the number of keys that are written before the loss.
const keys = 200

// TestLostQuorum permanently loses two of three members, and runs the commands that `recover plan`
// prints. The result must be a cluster of three members with all data of the surviving member.
func TestLostQuorum(t *testing.T) {
	t.Parallel()
	ours := target(t)
	for _, bin := range []harness.Binary{harness.MustEtcd(t, "3.5"), harness.MustEtcd(t, "3.7"), ours} {
		t.Run(bin.Label, func(t *testing.T) {
			t.Parallel()
			cluster := harness.StartCluster(t, nil, bin, bin, bin)
			survivor := cluster.Members[0]
			c := survivor.Client(t)
			for n := range keys {
				if _, err := c.KV.Put(harness.Context(t, limit), &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", n)}); err != nil {
					t.Fatal(err)
				}
			}
			waitForKeys(t, c, "k", keys)
			refused(t, "the cluster works", "recover", "plan", survivor.Addr)
			refused(t, "is a member running on it?", "recover", "plan", survivor.DataDir)
			survivor.Kill()
			other := cluster.Members[1].Client(t)
			until(t, "a leader among the others", func(ctx context.Context) bool {
				_, err := other.KV.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
				return err == nil
			})
			refused(t, "the cluster works", "recover", "plan", survivor.DataDir)
			for i, member := range cluster.Members {
				member.Kill()
				if i > 0 {
					if err := os.RemoveAll(member.DataDir); err != nil {
						t.Fatal(err)
					}
				}
			}

			plan := mainstay(t, "recover", "plan", survivor.DataDir)
			if !strings.Contains(plan, "1 of 3 voting members is left") {
				t.Errorf("the plan does not say what is left:\n%s", plan)
			}
			commands := printed(plan)
			if len(commands) != 4 {
				t.Fatalf("a command for the old directory, and one for each member, are not in\n%s", plan)
			}
			apply := strings.Fields(commands[0])[1:]
			said := mainstay(t, apply...)
			if again := printed(said); len(again) != 3 || again[0] != commands[1] {
				t.Errorf("apply says something else than the plan:\n%s", said)
			}
			refused(t, "has changed since the plan was made", apply...)
			for _, command := range commands[1:] {
				command = strings.ReplaceAll(command, "DIRECTORY", filepath.Join(t.TempDir(), "data"))
				serve(t, t.TempDir(), command)
			}
			waitForMembers(t, c, 3)
			for _, member := range cluster.Members {
				waitForKeys(t, member.Client(t), "k", keys)
			}
			put(t, c, "after")
		})
	}
}

// TestMajorityLeft stops all members. Because all data still exists, the plan must only restart
// them.
func TestMajorityLeft(t *testing.T) {
	t.Parallel()
	ours := target(t)
	cluster := harness.StartCluster(t, nil, ours, ours, ours)
	put(t, cluster.Members[0].Client(t), "k")
	for _, member := range cluster.Members {
		member.Kill()
	}
	// The state of a member on another machine is given as a file.
	file := filepath.Join(t.TempDir(), "m1.json")
	there := mainstay(t, "recover", "plan", cluster.Members[1].DataDir, "-o", "json")
	if err := os.WriteFile(file, []byte(there), 0o600); err != nil {
		t.Fatal(err)
	}
	plan := mainstay(t, "recover", "plan", cluster.Members[0].DataDir, file)
	if !strings.Contains(plan, "which is a majority. Start them as before") {
		t.Errorf("the plan is\n%s", plan)
	}
}

// printed returns the mainstay commands that appear in a text.
func printed(text string) []string {
	var commands []string
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		if command, found := strings.CutPrefix(line, "  mainstay "); found {
			commands = append(commands, "mainstay "+strings.Join(strings.Fields(command), " "))
		}
	}
	return commands
}
