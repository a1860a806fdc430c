package main

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// attempt turns the panic of a failed check into its text.
func attempt(work func()) (failure string) {
	defer func() {
		if p := recover(); p != nil {
			failure = fmt.Sprintf("%.600v", p)
		}
	}()
	work()
	return ""
}

func succeeds(work func()) bool { return attempt(work) == "" }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect[T comparable](what string, got, want T) {
	if got != want {
		panic(fmt.Sprintf("%s: %v instead of %v", what, got, want))
	}
}

// until polls a condition.
func (r *run) until(what string, holds func() bool) {
	for began, pause := time.Now(), 2*time.Millisecond; !holds(); pause = min(2*pause, 100*time.Millisecond) {
		if time.Since(began) > 4*time.Minute || r.ctx.Err() != nil {
			panic("waited in vain for " + what)
		}
		time.Sleep(pause)
	}
}

// parallel calls work(0) to work(n-1) from several workers.
func parallel(n, workers int, work func(i int)) {
	var next atomic.Int64
	var failure atomic.Value
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			if text := attempt(func() {
				for i := int(next.Add(1)) - 1; i < n && failure.Load() == nil; i = int(next.Add(1)) - 1 {
					work(i)
				}
			}); text != "" {
				failure.Store(text)
			}
		})
	}
	all.Wait()
	if text := failure.Load(); text != nil {
		panic(text)
	}
}
