package candidate

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// releaseSeries is the major and minor version of a server, such as 10.11 or 8.4. Servers of one
// series can replicate from each other in both directions. A replica may be of a newer series than
// its source. A replica must not be of an older series, because it could receive binary log events
// that it does not know (MySQL 8.4 manual, 19.5.2 "Replication Compatibility Between MySQL
// Versions"; MariaDB documentation, "Replication Compatibility").
type releaseSeries struct{ major, minor int }

// parseReleaseSeries extracts the series from a version string such as
// "10.11.6-MariaDB-0+deb12u1-log" or "8.4.2". It skips the prefix "5.5.5-", which MariaDB adds in
// the handshake. It returns the zero value if the version cannot be parsed.
func parseReleaseSeries(version string) releaseSeries {
	version = strings.TrimPrefix(version, "5.5.5-")
	major, rest, _ := strings.Cut(version, ".")
	end := strings.IndexFunc(rest, func(c rune) bool { return c < '0' || c > '9' })
	if end < 0 {
		end = len(rest)
	}
	a, err := strconv.Atoi(major)
	if err != nil {
		return releaseSeries{}
	}
	b, err := strconv.Atoi(rest[:end])
	if err != nil {
		return releaseSeries{}
	}
	return releaseSeries{a, b}
}

// isNewerThan reports whether r is a newer release series than o. It returns false if either series
// is unknown. An incompatibility then shows up later, during replication.
func (r releaseSeries) isNewerThan(o releaseSeries) bool {
	if r == (releaseSeries{}) || o == (releaseSeries{}) {
		return false
	}
	return cmp.Or(cmp.Compare(r.major, o.major), cmp.Compare(r.minor, o.minor)) > 0
}

func (r releaseSeries) String() string { return fmt.Sprintf("%d.%d", r.major, r.minor) }

// describeTooNewVersion returns a message if the server version of candidate r is too new for
// another node to replicate from r. The message names that node. The result is "" if there is no
// such node. It is also "" if r is no newer than the old primary, because the replicas already
// replicated from that version.
func (f *candidatePool) describeTooNewVersion(r *evaluatedReplica) string {
	if f.oldSeries != (releaseSeries{}) && !r.series.isNewerThan(f.oldSeries) {
		return ""
	}
	for _, o := range f.contenders {
		follows := o.isUp() && (f.election.Planned || o.Promise != nil)
		if o != r && follows && r.series.isNewerThan(o.series) {
			return fmt.Sprintf("%s (version %s) could not replicate from version %s", o.Node.Name, o.series, r.series)
		}
	}
	return ""
}

// describeTooOldVersion returns a message with both versions if the server of r is of an older
// release series than the old primary. Otherwise it returns "".
func (f *candidatePool) describeTooOldVersion(r *evaluatedReplica) string {
	return DescribeIfOlderThanSource(r.Server.Version, f.election.OldVersion)
}

// DescribeIfOlderThanSource returns a message with both versions if a replica is of an older release
// series than its replication source. Such a replica cannot replicate reliably. Otherwise it
// returns "".
func DescribeIfOlderThanSource(replicaVersion, sourceVersion string) string {
	own, other := parseReleaseSeries(replicaVersion), parseReleaseSeries(sourceVersion)
	if !other.isNewerThan(own) {
		return ""
	}
	return fmt.Sprintf("its server version %s is older than the primary's version %s", own, other)
}
