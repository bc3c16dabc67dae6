package auth

// Limits exported for tests.
const (
	TokenCacheTTL     = tokenCacheTTL
	MaxAuditEntries   = maxAuditEntries
	MaxFailedAttempts = maxFailedAttempts
	FailureWindow     = failureWindow
)
