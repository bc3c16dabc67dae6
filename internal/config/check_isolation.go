package config

import "github.com/baton-db/baton/internal/core/cluster"

// IsolationFindings returns the findings about a server that does not share its network namespace or
// its files with Baton.
func IsolationFindings(subject string, i cluster.Isolation, s Severity) (found Findings) {
	if i.Network != "" {
		found = append(found, Finding{Key: subject, Severity: s, Remedy: cluster.SharedNetworkRemedy,
			Problem: i.Network + ", so Baton cannot fence it"})
	}
	if files := i.DescribeFiles(); files != "" {
		found = append(found, Finding{Key: subject, Severity: s, Remedy: cluster.SharedFilesRemedy,
			Problem: files + ", so Baton could read and change the wrong files"})
	}
	return found
}
