// Command wide compares the CPU time of Mainstay with that of etcd and kube-apiserver, for about 200 kinds of work.
//
//	go run ./cmd/wide -mainstay FILE [-groups REGEXP] [-out ROWS]    measures, and prints the table
//	go run ./cmd/wide -table ROWS                                    prints the table again
//
// Each group runs four times: for Mainstay and for the peer, on a small input and on one ten times larger. A row counts the
// servers and commands that do the work, but not this program. It ends when the servers are quiet, so work that they postpone
// counts too. Where Mainstay has no peer, the row names its baseline after "vs". Replies are checked, so that a failure cannot
// pass for speed. After a row has failed, the next one runs. After a failure between rows, or after ten minutes, the next
// side, size or group runs.
//
// The exit code is 1 if a row has failed, or if the ratios miss the goal in table.go.
// It needs Linux, gzip, sha256sum, cp, about 5 GB below TMPDIR, and 3 GB of memory.
package main

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// A group is a series of rows with the same servers.
type group struct {
	name string
	// large is the large size, in the unit that the rows state. Every size is a multiple of step, on which the checks rely.
	large, step int
	run         func(r *run, n int)
}

var groups = []group{
	{"start", 10, 1, start},
	{"ranges", 100_000, 400, ranges},
	{"commands", 50_000, 100, commands},
	{"backups", 200_000, 100, backups},
	{"gateway", 50_000, 100, gateway},
	{"watches", 10_000, 20, watches},
	{"history", 100_000, 200, history},
	{"leases", 100_000, 1000, leases},
	{"locks", 200, 1, locks},
	{"users", 500, 1, users},
	{"tls", 1000, 2, handshakes},
	{"churn", 30_000, 100, churn},
	{"million", 1_000_000, 100, million},
	{"gigabyte", 10_000, 10, gigabyte},
	{"kube-pods", 4000, 100, kubePods},
	{"kube-custom", 2000, 8, kubeCustom},
	{"further-members", 20_000, 200, fiveMembers},
	{"further-shapes", 20_000, 200, otherShapes},
	{"further-encrypted", 20_000, 200, encryptedDirectory},
	{"further-kinds", 20_000, 200, otherKinds},
}

var (
	mainstay = flag.String("mainstay", "", "the binary of Mainstay")
	kubeDir  = flag.String("kube", "../kubeadm/packages/conda/bin", "the directory with kube-apiserver and kubectl")
	only     = pattern("groups", "", "run only the groups that match")
	onlyRows = pattern("rows", "", "measure only the rows that match; the others run once, because later rows need their effects")
	sides    = flag.String("sides", "ours,peer", "the sides to measure")
	sizes    = flag.String("sizes", "small,large", "the sizes to measure")
	scale    = flag.Float64("scale", 1, "a factor for all sizes, for a trial")
	out      = flag.String("out", "rows.jsonl", "the file to which the rows are appended; later rows replace earlier ones")
	table    = flag.String("table", "", "measure nothing, and print the table of this file")
	asRecord = flag.Bool("json", false, "print JSON for 'cargo xtask bench' instead of the table")
	profile  = pattern("profile", "^$", "record Mainstay's large rows that match with perf, beside -out")
)

func pattern(name, initial, usage string) *regexp.Regexp {
	value := new(regexp.Regexp)
	flag.TextVar(value, name, regexp.MustCompile(initial), usage+" (a `regexp`)")
	return value
}

func main() {
	flag.Parse()
	if *table == "" {
		if *mainstay == "" || !regexp.MustCompile(`^(,(ours|peer))+ (,(small|large))+$`).MatchString(","+*sides+" ,"+*sizes) {
			flag.Usage()
			os.Exit(2)
		}
		measureAll()
		*table = *out
	}
	results := readResults(*table)
	if *asRecord {
		check(json.NewEncoder(os.Stdout).Encode(results))
	} else if results.print(); !results.meetGoal() {
		os.Exit(1)
	}
}

func measureAll() {
	for _, path := range []*string{mainstay, kubeDir, out} {
		*path = must(filepath.Abs(*path))
	}
	for _, g := range groups {
		if only.MatchString(g.name) {
			for size := range strings.SplitSeq(*sizes, ",") {
				for side := range strings.SplitSeq(*sides, ",") {
					g.measure(side == "ours", size == "large")
				}
			}
		}
	}
}

func (g group) measure(ours, large bool) {
	r, began := newRun(g.name, ours, large), time.Now()
	defer r.close()
	n := int(float64(g.large) * *scale)
	if !large {
		n /= 10
	}
	failure := attempt(func() { g.run(r, max(n/g.step, 1)*g.step) })
	r.record(row{Work: "(the group " + g.name + ")", Wall: time.Since(began).Seconds() * 1e3, Error: failure})
}
