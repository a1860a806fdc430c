package sites

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestGate checks each answer of `member ok-to-stop`, with members of each kind.
func TestGate(t *testing.T) {
	kinds := []string{"mainstay", "etcd"}
	if released.Path != "" {
		kinds = append(kinds, "released")
	}
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			if !inside(t) {
				return
			}
			bin := harness.MustTarget(t)
			switch kind {
			case "etcd":
				bin = harness.MustEtcd(t, "3.7")
			case "released":
				bin = released
			}
			s := start(t, placements(t), []string{"--bcrypt-cost=4"}, bin, bin, bin)
			s.expect(1, "member ok-to-stop m9 --wait", `there is no member "m9"`)
			s.expect(2, "member ok-to-stop m0 --for 1m", "--hold")
			s.expect(0, "member ok-to-stop m0 --wait --hold", "m0 may be stopped")
			// The member is still up, but about to stop.
			s.expect(3, "member ok-to-stop m1", "a stop of m0 is held")
			s.expect(3, "member ok-to-stop m0 --hold", "a stop of m0 is held")
			s.expect(0, "member ok-to-stop m1 --release", "was not held")
			s.Members[0].Kill()
			s.await("member ok-to-stop m1", "a stop of m0 is held")
			s.Revive(0, bin)
			s.expect(0, "member ok-to-stop m1 --wait --hold")
			s.expect(0, "member ok-to-stop m1 --release", "is no longer held")

			// A tool has copied a hold without its lease, so it would never end.
			s.expect(0, "member ok-to-stop m1 --hold")
			s.expect(0, "put mainstay/restart/hold "+strings.TrimSpace(s.expect(0, "get mainstay/restart/hold")))
			s.expect(0, "member ok-to-stop m2")

			// This tool dies before it stops its member.
			s.expect(0, "member ok-to-stop m1 --hold --for 3s")
			s.expect(0, "member ok-to-stop m2 --wait")

			s.Members[2].Kill()
			s.await("member ok-to-stop m0", "a quorum is 2 members, and 1 would remain (m2: ")
			s.expect(3, "member ok-to-stop m1")
			s.expect(0, "member ok-to-stop m2 --wait")
			s.Revive(2, bin)

			for _, line := range []string{"user add root:secret", "user grant-role root root", "user add shop:secret", "auth enable"} {
				s.expect(0, "etcdctl "+line)
			}
			s.expect(1, "member ok-to-stop m0 --wait", "--user")
			s.expect(1, "member ok-to-stop m0 --wait --user shop:secret", "permission denied", "mainstay/restart/hold")
			s.expect(0, "member ok-to-stop m0 --wait --hold --user root:secret")
			s.expect(0, "member lead m1 --for 1m --user root:secret")
		})
	}
}

// TestGateWithoutKey takes the encryption key from a running member, in a cluster with etcd.
func TestGateWithoutKey(t *testing.T) {
	if !inside(t) {
		return
	}
	ours := harness.MustTarget(t)
	key := filepath.Join(t.TempDir(), "key")
	if out, err := exec.Command(ours.Path, "encryption", "new-key", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s := start(t, placements(t, "ETCD_ENCRYPTION_KEY_FILE="+key), nil, ours, ours, harness.MustEtcd(t, "3.7"))
	s.expect(0, "member ok-to-stop m1 --wait")
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	s.await("member ok-to-stop m1", "m0 could not start again")
	s.expect(3, "member ok-to-stop m0", "it could not start again")
}

// TestTwoScripts lets two scripts restart random members under load.
func TestTwoScripts(t *testing.T) {
	for _, gate := range []string{"held", "none"} {
		t.Run(gate, func(t *testing.T) {
			if !inside(t) {
				return
			}
			ours := harness.MustTarget(t)
			s := start(t, placements(t), nil, ours, ours, ours)
			load(t)
			restarts := rounds(8, 200)
			if gate == "none" {
				// These end at the first loss.
				restarts = 200
			}
			done, lost := s.restartAtRandom(restarts, gate == "held")
			t.Logf("%d restarts; the quorum was lost: %t", done, lost)
			if lost != (gate == "none") {
				t.Fail()
			}
		})
	}
}

// restartAtRandom returns the number of restarts, and whether the remaining members ever failed to
// take a write. A script starts its member again only after that write.
func (s *site) restartAtRandom(restarts int, gated bool) (int, bool) {
	ctx, lose := context.WithCancel(s.t.Context())
	defer lose()
	var machines [3]sync.Mutex
	var begun, done atomic.Int32
	var scripts sync.WaitGroup
	for script := range uint64(2) {
		random := rand.New(rand.NewPCG(69, script))
		restart := func(member int) error {
			if gated {
				waiting, cancel := context.WithTimeout(ctx, 10*limit)
				defer cancel()
				if out, code := s.run(waiting, fmt.Sprintf("member ok-to-stop m%d --wait --hold", member)); code != 0 {
					return fmt.Errorf("the gate stays closed: %s", out[max(0, strings.LastIndex(out, "waiting:")):])
				}
			}
			machines[member].Lock()
			defer machines[member].Unlock()
			if random.IntN(2) == 0 {
				s.Members[member].Kill()
			} else if err := s.Members[member].Stop(); err != nil {
				return err
			}
			if !takesWrite(ctx, (member+1)%3) {
				lose()
				return nil
			}
			server, err := s.Members[member].Restart(ctx)
			if server != nil {
				s.Members[member] = server
				s.t.Cleanup(server.Kill)
			}
			return err
		}
		scripts.Go(func() {
			for ctx.Err() == nil && int(begun.Add(1)) <= restarts {
				if err := restart(random.IntN(3)); err != nil && ctx.Err() == nil {
					s.t.Error(err)
					return
				}
				done.Add(1)
			}
		})
	}
	scripts.Wait()
	return int(done.Load()), ctx.Err() != nil
}

// takesWrite reports whether a write through the member succeeds within a few elections.
func takesWrite(ctx context.Context, member int) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if put(ctx, member) == nil {
			return true
		}
	}
	return false
}
