package costly

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// inventedAhead is how far the index of an invented token is ahead of the log. Writing this many
	// entries ends the waiting requests, so that the next flood need not wait for their timeout.
	inventedAhead = 20
	// recoveryWait is the time that a member has after a flood to serve other clients again.
	recoveryWait = 30 * time.Second
)

// plainOutcomes have no error text. An observer without a valid token gets only EOF, as in etcd.
var plainOutcomes = []string{"ok", "abandoned", "closed", "EOF"}

// clearOutcomes are parts of the errors that a flood may get.
var clearOutcomes = []string{
	"429 Too Many Requests",
	// The reason of a GOAWAY frame.
	"too many control frames",
	"could not finish, because the member is overloaded",
	"etcdserver: too many requests",
	"etcdserver: too many operations in txn request",
	"etcdserver: invalid auth token",
	"etcdserver: user name is empty",
	"etcdserver: permission denied",
	"etcdserver: authentication failed",
	"mainstay: the server has no memory left",
}

// TestFloods sends each kind of flood to a member whose memory is limited. The member must stay
// alive, refuse clearly, and serve other clients afterwards.
func TestFloods(t *testing.T) {
	seed, _ := size(t, "COSTLY_SEED", 1)
	rounds, _ := size(t, "COSTLY_ROUNDS", 0)
	capMiB, _ := size(t, "COSTLY_CAP_MIB", 256)
	only := regexp.MustCompile(os.Getenv("COSTLY_ONLY"))
	chosen := slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !only.MatchString(k.name) })
	rng := rand.New(rand.NewPCG(uint64(seed), 0))
	v := startVictim(t, capMiB)
	for _, k := range chosen {
		v.suffer(v.plan(rng, k, k.callers[0]))
	}
	for range rounds {
		var pair []plannedFlood
		for range 2 {
			k := chosen[rng.IntN(len(chosen))]
			pair = append(pair, v.plan(rng, k, k.callers[rng.IntN(len(k.callers))]))
		}
		v.suffer(pair...)
	}
}

// victim is a member with authentication, an audit log and a memory limit.
type victim struct {
	*testing.T
	server               *harness.Server
	client               *harness.Client
	capMiB               int
	rootToken, userToken string
}

type plannedFlood struct {
	*flood
	name string
	run  func(*flood)
}

func startVictim(t *testing.T, capMiB int) *victim {
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: etcd has no memory limit")
	}
	placement := harness.Placement{Command: harness.WithMemoryLimit(t, capMiB)}
	args := []string{"--auth-token-ttl=36000", "--mainstay-audit-log=" + filepath.Join(t.TempDir(), "audit.log")}
	server := harness.StartPlacedCluster(t, args, []harness.Placement{placement}, target).Members[0]
	v := &victim{T: t, server: server, client: server.Client(t), capMiB: capMiB}
	ctx, kv, auth := harness.Context(t, time.Minute), v.client.KV, v.client.Auth
	must := func(_ any, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	for n := range largeValues {
		must(kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "%s%d", largePrefix, n), Value: make([]byte, 1<<20)}))
	}
	for first := 0; first < smallValues; first += 100 {
		txn := &pb.TxnRequest{}
		for n := first; n < first+100; n++ {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%d", smallPrefix, n)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		must(kv.Txn(ctx, txn))
	}
	must(v.client.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: dataLease, TTL: 36000}))
	for _, name := range []string{"root", "user"} {
		must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name}))
		must(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
		must(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
	}
	permission := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte(floodPrefix), RangeEnd: []byte(floodEnd)}
	must(auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "user", Perm: permission}))
	must(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	for name, token := range map[string]*string{"root": &v.rootToken, "user": &v.userToken} {
		login, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: name})
		must(nil, err)
		*token = login.Token
	}
	return v
}

func (v *victim) plan(rng *rand.Rand, k kind, who caller) plannedFlood {
	f := &flood{addr: v.server.Addr, rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), volume: v.capMiB << 20 * 3 / 2, outcomes: map[string]int{}}
	switch who {
	case user:
		f.token = v.userToken
	case invented:
		state, err := v.client.Maintenance.Status(harness.WithToken(v.Context(), v.rootToken), &pb.StatusRequest{})
		if err != nil {
			v.Fatal(err)
		}
		f.token = fmt.Sprintf("%s.%d", strings.Repeat("t", f.between(4000, 16000)), state.RaftIndex+inventedAhead)
	}
	return plannedFlood{f, fmt.Sprintf("%s (%s)", k.name, who), k.run}
}

// suffer runs floods at the same time, each for at most a second for every 256 MiB of the limit.
func (v *victim) suffer(floods ...plannedFlood) {
	ctx, cancel := context.WithTimeout(v.Context(), time.Duration(v.capMiB)*time.Second/256)
	defer cancel()
	begun := time.Now()
	var wait sync.WaitGroup
	for _, f := range floods {
		if f.ctx = ctx; f.token != "" {
			f.ctx = harness.WithToken(ctx, f.token)
		}
		if err := f.connect(); err != nil {
			v.Fatal(err)
		}
		wait.Go(func() { f.run(f.flood) })
	}
	wait.Wait()
	held, _ := v.server.Memory()
	cancel()
	for _, f := range floods {
		f.close()
	}
	err := v.recover()
	_, peak := v.server.Memory()
	for _, f := range floods {
		v.Logf("%-48s %4.1f s, %4d MiB, peak so far %4d MiB: %v", f.name, time.Since(begun).Seconds(), held, peak, f.outcomes)
		for outcome := range f.outcomes {
			isClear := slices.ContainsFunc(clearOutcomes, func(clear string) bool { return strings.Contains(outcome, clear) })
			if !isClear && !slices.Contains(plainOutcomes, outcome) {
				v.Errorf("%s: not a clear refusal: %s", f.name, outcome)
			}
		}
	}
	if peak > v.capMiB {
		v.Fatalf("the member has used %d MiB", peak)
	}
	if err != nil {
		v.Fatalf("the member does not serve after the flood: %v; exit: %v", err, v.server.ExitError())
	}
}

// recover writes past the index of invented tokens, and waits until a large request is served.
func (v *victim) recover() error {
	ctx, cancel := context.WithTimeout(harness.WithToken(v.Context(), v.rootToken), recoveryWait)
	defer cancel()
	for done := 0; done <= inventedAhead+1; {
		var err error
		if done <= inventedAhead {
			_, err = v.client.KV.Put(ctx, &pb.PutRequest{Key: []byte("probe")})
		} else {
			_, err = v.client.KV.Range(ctx, &pb.RangeRequest{Key: longKey(1 << 20)})
		}
		switch {
		case err == nil:
			done++
		case ctx.Err() != nil || !v.server.Running():
			return err
		default:
			time.Sleep(20 * time.Millisecond)
		}
	}
	return nil
}
