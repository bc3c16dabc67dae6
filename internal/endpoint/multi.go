package endpoint

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// ForEachInstance calls the function do concurrently for the address of each instance of one
// endpoint, such as several load balancers of the same kind. A failure on one instance does not
// affect the others. kind names the type of the instances in error messages.
func ForEachInstance(kind string, addresses []string, do func(i int, at string) error) error {
	errs := make([]error, len(addresses))
	var all sync.WaitGroup
	for i, where := range addresses {
		all.Go(func() {
			if err := do(i, where); err != nil {
				errs[i] = fmt.Errorf("%s at %s: %w", kind, where, err)
			}
		})
	}
	all.Wait()
	return JoinErrors(errs)
}

// JoinErrors is like errors.Join but formats the errors on one line. The result matches
// ErrUnmanagedTarget only if all errors match it. If one proxy instance has a wrong target and the
// state of another is unknown, the combined state is unknown.
func JoinErrors(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) < 2 {
		return errors.Join(errs...)
	}
	var unknown []error
	var text []string
	for _, err := range errs {
		text = append(text, err.Error())
		if !errors.Is(err, ErrUnmanagedTarget) {
			unknown = append(unknown, err)
		}
	}

	if len(unknown) == 0 {
		unknown = errs
	}
	return &multiError{strings.Join(text, "; "), unknown}
}

// singleLineError formats a multi-line error, such as one from errors.Join, on one line for tables
// and the timeline.
func singleLineError(err error) error {
	text := strings.TrimSpace(err.Error())
	if !strings.Contains(text, "\n") {
		return err
	}
	return &multiError{strings.ReplaceAll(text, "\n", "; "), []error{err}}
}

type multiError struct {
	text string
	errs []error
}

func (s *multiError) Error() string   { return s.text }
func (s *multiError) Unwrap() []error { return s.errs }

// CommonTarget returns the target that all instances point to. If they differ, it returns a
// WrongTargetError that names two of them.
func CommonTarget(addresses []string, targets []Target) (Target, error) {
	for i, t := range targets {
		if !t.HasSameNode(targets[0]) {
			return Target{}, WrongTargetErrorf("%s points to %s, but %s points to %s", addresses[0], targets[0], addresses[i], t)
		}
	}
	return targets[0], nil
}

// WrongTargetError reports that an endpoint points to a wrong target or to no target. It matches
// ErrUnmanagedTarget, so calling Set again may fix it.
type WrongTargetError struct{ Message string }

func (e *WrongTargetError) Error() string { return e.Message }

// Unwrap returns ErrUnmanagedTarget.
func (e *WrongTargetError) Unwrap() error { return ErrUnmanagedTarget }

// WrongTargetErrorf returns a *WrongTargetError with a formatted message.
func WrongTargetErrorf(format string, args ...any) error {
	return &WrongTargetError{fmt.Sprintf(format, args...)}
}
