package starter

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Retry repeats a check until it succeeds or the context ends, and returns its last result. The pauses grow with the
// time that it has waited.
func Retry(ctx context.Context, check func() error) error {
	for begun := time.Now(); ; {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(min(max(interval, time.Since(begun)/4), 300*time.Millisecond)):
		}
	}
}

// Within is [Retry] with a timeout.
func Within(timeout time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return Retry(ctx, check)
}

// Eventually fails the test unless a check succeeds in time.
func Eventually(t testing.TB, timeout time.Duration, what string, check func() error) {
	t.Helper()
	if err := Within(timeout, check); err != nil {
		t.Fatalf("waited %s in vain for %s: %v", timeout, what, err)
	}
}

// Until is [Eventually] for a condition.
func Until(t testing.TB, timeout time.Duration, what string, holds func() bool) {
	t.Helper()
	Eventually(t, timeout, what, func() error {
		if holds() {
			return nil
		}
		return errors.New("it does not happen")
	})
}
