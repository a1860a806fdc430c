package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/starter"
)

// A row is what one side has spent on one kind of work.
type row struct {
	Group, Work, Size string
	Ours, Large       bool
	CPU, Wall         float64 // ms
	Memory, Written   float64 // MiB: the peak of anonymous memory, and what /proc counts as written to disk
	Error             string  `json:",omitempty"`
}

// spent returns the CPU time in ms and the MiB written since the process began.
func (p *proc) spent() (cpu, written float64) {
	if p.Running() {
		counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.Pid()))
		_, rest, _ := strings.Cut(string(counters), "\nwrite_bytes:")
		_, _ = fmt.Sscan(rest, &written)
		if used, err := starter.CPUTime(p.Pid()); err == nil {
			return used.Seconds() * 1e3, written / (1 << 20)
		}
		check(p.WaitExit(time.Minute))
	}
	usage := p.Cmd.ProcessState.SysUsage().(*syscall.Rusage)
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6, float64(usage.Oublock) / 2048
}

func (r *run) counted() []*proc {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.procs), func(p *proc) bool { return p.aside })
}

func (r *run) running() []*proc {
	return slices.DeleteFunc(r.counted(), func(p *proc) bool { return !p.Running() })
}

func (r *run) spent() (sum row) {
	for _, p := range r.counted() {
		cpu, written := p.spent()
		sum.CPU, sum.Written = sum.CPU+cpu, sum.Written+written
	}
	return sum
}

// settle waits until the servers use less than 3 % of a processor each.
func (r *run) settle() {
	servers := len(r.running())
	for i := 0; i < 100 && servers > 0; i++ {
		before := r.spent().CPU
		time.Sleep(150 * time.Millisecond)
		if r.spent().CPU-before < 4.5*float64(servers) {
			return
		}
	}
}

// flush waits, on both sides, for the commit that Mainstay postpones by up to a second. It is not part of a row's wall time.
func (r *run) flush() {
	defer func(began time.Time) { r.flushing += time.Since(began) }(time.Now())
	time.Sleep(1500 * time.Millisecond)
	r.settle()
}

// unmeasured records a row only if the work fails.
func (r *run) unmeasured(name string, work func()) {
	if failure := attempt(work); failure != "" {
		r.record(row{Work: name, Error: failure})
	}
	r.settle()
}

// measure records a row for the work.
func (r *run) measure(name, size string, work func()) {
	if !onlyRows.MatchString(name) {
		r.unmeasured(name, work)
		return
	}
	if r.ours && r.large && profile.MatchString(name) {
		defer r.perf(name)()
	}
	var peak float64
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for pause := time.Millisecond; ; pause = min(2*pause, 20*time.Millisecond) {
			sum := 0.0
			for _, p := range r.running() {
				anonymous, _ := starter.Anonymous(p.Pid())
				sum += float64(anonymous) / (1 << 20)
			}
			peak = max(peak, sum)
			select {
			case <-stop:
				return
			case <-time.After(pause):
			}
		}
	}()
	before, began := r.spent(), time.Now()
	r.flushing = 0
	failure := attempt(work)
	wall := time.Since(began) - r.flushing
	r.settle()
	after := r.spent()
	close(stop)
	<-stopped
	r.record(row{Work: name, Size: size, CPU: after.CPU - before.CPU, Wall: wall.Seconds() * 1e3,
		Memory: peak, Written: after.Written - before.Written, Error: failure})
}

// repeat records a row for the work done several times.
func (r *run) repeat(name, size string, times int, work func()) {
	if !onlyRows.MatchString(name) {
		times = 1
	}
	r.measure(name, fmt.Sprintf("%s ×%d", size, times), func() {
		for range times {
			work()
		}
	})
}

// perf profiles the running processes, and those that are started before stop is called.
func (r *run) perf(name string) (stop func()) {
	file := filepath.Join(filepath.Dir(*out), strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(name, "-"), "-"))
	var pids []string
	for _, p := range r.running() {
		pids = append(pids, strconv.Itoa(p.Pid()))
	}
	stop = func() { r.perfFile = "" }
	if len(pids) > 0 {
		p := r.spawn("perf record -q -F 2000 -o " + file + ".data -p " + strings.Join(pids, ","))
		p.aside = true
		time.Sleep(time.Second)
		stop = func() { r.perfFile = ""; p.stop(syscall.SIGINT) }
	}
	r.perfFile = file
	return stop
}

func (r *run) record(line row) {
	line.Group, line.Ours, line.Large = r.group, r.ours, r.large
	file := must(os.OpenFile(*out, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644))
	defer file.Close()
	check(json.NewEncoder(file).Encode(line))
	fmt.Fprintf(os.Stderr, "ours=%-5v %-50s %-16s %8.1f ms %6.0f MiB %6.0f ms wall %s\n", r.ours, line.Work, line.Size, line.CPU, line.Memory, line.Wall, line.Error)
}

// count writes 200000 as 200k.
func count(n int) string {
	switch {
	case n >= 1e6 && n%1e6 == 0:
		return fmt.Sprint(n/1e6, "M")
	case n >= 1000 && n%1000 == 0:
		return fmt.Sprint(n/1000, "k")
	}
	return fmt.Sprint(n)
}
