package history

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/grpc/status"
)

// fatesPath is the table of what errors say about writes, relative to the top of the repository.
const fatesPath = "contract/fates.tsv"

// fates returns the rows of the table: what is matched, the value, and the fate.
var fates = sync.OnceValue(func() [][]string {
	text, err := os.ReadFile(fatesPath)
	// Tests run in their package, and commands anywhere in the repository.
	for dir, _ := os.Getwd(); err != nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		text, err = os.ReadFile(filepath.Join(dir, fatesPath))
	}
	if err != nil {
		panic(err)
	}
	var rows [][]string
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] {
		rows = append(rows, strings.Split(line, "\t"))
	}
	return rows
})

// hasNoEffect reports whether a server's error says that the call has had no effect, and will have none.
func hasNoEffect(err error) bool {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return false
	}
	for _, row := range fates() {
		match, value, fate := row[0], row[1], row[2]
		if match == "text" && strings.HasPrefix(s.Message(), value) || match == "code" && value == strconv.Itoa(int(s.Code())) {
			return fate != "unknown"
		}
	}
	return false
}

// checkRefusals checks that no call has seen the value of a refused write. A refused delete that took
// effect is found by [checkKeys], which leaves refused calls out.
func checkRefusals(ops []Op) error {
	refused := map[string]Op{}
	for _, op := range ops {
		if op.Refused() && (op.Kind == Put || op.Kind == Swap) {
			refused[op.Value] = op
		}
	}
	var faults []error
	for _, op := range ops {
		if write, found := refused[op.Before.Value]; found && op.Known && len(faults) < 10 {
			faults = append(faults, fmt.Errorf("a refused write took effect:\n%s\n%s", write, op))
			delete(refused, op.Before.Value)
		}
	}
	return errors.Join(faults...)
}
