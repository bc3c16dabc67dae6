package embed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// newZapLogger returns the logger for etcd. etcd is only one component of the agent, so its
// messages are logged one level lower, and at debug level during shutdown.
//
// After a fatal error, such as a full disk, etcd normally exits the process. This logger ends only
// the failing goroutine, because the agent may still have to fence a primary. Done then signals the
// failure.
func (m *Member) newZapLogger() *zap.Logger {
	end := goexitHook{m}
	// Limit repeated messages. etcd logs an unreachable member several times per second, which
	// would hide the agent's own messages.
	sampled := zapcore.NewSamplerWithOptions(&slogCore{member: m, logger: m.log.With("part", "etcd")}, time.Minute, maxRepeatsPerMinute, 0)
	return zap.New(sampled, zap.WithFatalHook(end), zap.WithPanicHook(end))
}

// maxRepeatsPerMinute is how often the same etcd message is logged per minute.
const maxRepeatsPerMinute = 2

type goexitHook struct{ member *Member }

// OnWrite implements zapcore.CheckWriteHook.
func (e goexitHook) OnWrite(ce *zapcore.CheckedEntry, fields []zapcore.Field) {
	err := errors.New(ce.Message)
	for _, f := range fields {
		if cause, ok := f.Interface.(error); ok && f.Type == zapcore.ErrorType {
			err = fmt.Errorf("%s: %w", ce.Message, cause)
		}
	}
	select {
	case e.member.fatalErrCh <- err:
	default: // keep only the first error
	}
	runtime.Goexit()
}

// slogCore is a zapcore.Core that writes to slog.
type slogCore struct {
	member *Member
	logger *slog.Logger
	fields []zapcore.Field
}

// isStartupNoise reports whether message is a harmless warning that etcd logs at every start.
func isStartupNoise(message string) bool {
	return slices.ContainsFunc([]string{"Running http and grpc server on single port",
		"simple token is not cryptographically signed", "failed to update storage version"},
		func(m string) bool { return strings.HasPrefix(message, m) })
}

func (b *slogCore) slogLevel(l zapcore.Level) slog.Level {
	switch {
	case l <= zapcore.InfoLevel, b.member.isClosing.Load():
		return slog.LevelDebug
	case l == zapcore.WarnLevel:
		return slog.LevelInfo
	case l == zapcore.ErrorLevel:
		return slog.LevelWarn
	}
	return slog.LevelError
}

// Enabled implements zapcore.Core. It always disables etcd's debug messages.
func (b *slogCore) Enabled(l zapcore.Level) bool {
	return l >= zapcore.InfoLevel && b.logger.Enabled(context.Background(), b.slogLevel(l))
}

// With implements zapcore.Core.
func (b *slogCore) With(fields []zapcore.Field) zapcore.Core {
	with := *b
	with.fields = slices.Concat(b.fields, fields)
	return &with
}

// Check implements zapcore.Core.
func (b *slogCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if b.Enabled(e.Level) && !isStartupNoise(e.Message) {
		return ce.AddCore(e, b)
	}
	return ce
}

// Write implements zapcore.Core.
func (b *slogCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	enc := zapcore.NewMapObjectEncoder()
	for _, f := range slices.Concat(b.fields, fields) {
		f.AddTo(enc)
	}
	attrs := []slog.Attr{slog.String("says", e.Message)}
	for _, k := range slices.Sorted(maps.Keys(enc.Fields)) {
		attrs = append(attrs, slog.Any(k, enc.Fields[k]))
	}
	b.logger.LogAttrs(context.Background(), b.slogLevel(e.Level), "etcd", attrs...)
	return nil
}

// Sync implements zapcore.Core.
func (b *slogCore) Sync() error { return nil }
