package config

import (
	"fmt"
	"time"
)

// lanRoundTrip is the longest round trip of a link that counts as a LAN. The profile fast is
// recommended only for such links: on a long-distance link packets are lost more often, and one TCP
// retransmission takes at least 200 ms, which is longer than that profile waits for a peer.
const lanRoundTrip = 2 * time.Millisecond

// NetworkTiming holds the settings that depend on the round trip between the nodes.
type NetworkTiming struct {
	Profile Profile
	Lease   time.Duration
	// MaxRoundTrip is the longest round trip that the settings tolerate, and LimitedBy is the key
	// that determines it.
	MaxRoundTrip  time.Duration
	LimitedBy     string
	ExternalStore bool
}

// roundTripsPerTimeout lists, for each timeout that spans the network, how many round trips it
// must cover.
func (c *Config) roundTripsPerTimeout() []roundTripNeed {
	// A write to the store takes two round trips: to the leader, and from there to a quorum. The
	// factor of two above that is for jitter.
	needs := []roundTripNeed{{"timing.call", c.Timing.Call, 4}}
	if !c.Store.IsExternal() { // etcd's rules for its heartbeat interval and election timeout
		needs = append(needs, roundTripNeed{"store.heartbeat", c.Store.Heartbeat, 1}, roundTripNeed{"store.election", c.Store.Election, 10})
	}
	return needs
}

type roundTripNeed struct {
	key        string
	timeout    time.Duration
	roundTrips time.Duration
}

// NetworkTiming returns the settings that depend on the round trip between the nodes.
func (c *Config) NetworkTiming() NetworkTiming {
	t := NetworkTiming{Profile: c.Profile, Lease: c.Timing.Lease, ExternalStore: c.Store.IsExternal()}
	for _, need := range c.roundTripsPerTimeout() {
		if limit := need.timeout / need.roundTrips; t.LimitedBy == "" || limit < t.MaxRoundTrip {
			t.MaxRoundTrip, t.LimitedBy = limit, need.key
		}
	}
	return t
}

// profileDefaults returns a configuration that has only the defaults of a profile.
func profileDefaults(p Profile, externalStore bool) *Config {
	c := &Config{Profile: p, lines: map[string]int{"profile": 1}}
	if externalStore {
		c.Store.Endpoints = []string{"external"}
	}
	(&loader{cfg: c, table: newKeyTable()}).applyDefaults()
	return c
}

// TimingAdvice is the verdict on a cluster's timing for a measured round trip.
type TimingAdvice struct {
	// Profile is the fastest profile that tolerates the round trip, or wan if none does. Lease is
	// its lease duration.
	Profile Profile
	Lease   time.Duration
	// TooFast is true if the current settings do not tolerate the round trip. Otherwise Saves is how
	// much sooner Profile would replace a lost host.
	TooFast bool
	Saves   time.Duration
	// Problem and Remedy are empty if the current settings should stay.
	Problem, Remedy string
}

// Advise compares the timing with the longest round trip between two sites. `baton config check`
// and `baton doctor` both use it. Only availability depends on the timing: a lease that is too
// short causes needless failovers, but never two primaries.
func (t NetworkTiming) Advise(roundTrip time.Duration) TimingAdvice {
	var best *Config
	for _, p := range []Profile{FastProfile, BalancedProfile, WANProfile} {
		best = profileDefaults(p, t.ExternalStore)
		if roundTrip <= best.NetworkTiming().MaxRoundTrip && (p != FastProfile || roundTrip <= lanRoundTrip) {
			break
		}
	}
	a := TimingAdvice{Profile: best.Profile, Lease: best.Timing.Lease, TooFast: roundTrip > t.MaxRoundTrip}
	measured := "the longest round trip between sites is " + formatRoundTrip(roundTrip)
	switch {
	case a.TooFast:
		a.Problem = fmt.Sprintf("%s, but %s allows only %s, so the store can time out and cause needless failovers",
			measured, t.LimitedBy, formatRoundTrip(t.MaxRoundTrip))
		a.Remedy = t.describeSlowerTiming(best, roundTrip)
	case t.Lease > a.Lease && roundTrip <= best.NetworkTiming().MaxRoundTrip:
		a.Saves = t.Lease - a.Lease
		a.Problem = fmt.Sprintf("%s, so the lease of %s is longer than necessary, and delays every failover after the loss of a host",
			measured, FormatDuration(t.Lease))
		a.Remedy = fmt.Sprintf("profile: %s replaces a lost host after about %s, unless you set timing.lease", a.Profile, FormatDuration(a.Lease))
	}
	return a
}

// describeSlowerTiming returns the settings that would tolerate the round trip. best has the
// defaults of the most suitable profile.
func (t NetworkTiming) describeSlowerTiming(best *Config, roundTrip time.Duration) string {
	if profileDefaults(t.Profile, t.ExternalStore).NetworkTiming().MaxRoundTrip >= roundTrip {
		return "remove " + t.LimitedBy + " or the setting that it is derived from, so that the profile's default applies"
	}
	remedy := "use profile: " + string(best.Profile)
	for _, need := range best.roundTripsPerTimeout() {
		if least := roundTrip * need.roundTrips; need.timeout < least {
			remedy += fmt.Sprintf(", and %s of at least %s", need.key, FormatDuration((least + time.Millisecond - 1).Truncate(time.Millisecond)))
		}
	}
	return remedy
}

func formatRoundTrip(d time.Duration) string { return d.Round(100 * time.Microsecond).String() }

// CheckRoundTrip returns a warning if the timing does not suit the longest round trip between this
// host and another site. It never advises against the lease of the default profile, which also
// tolerates pauses that one measurement cannot show.
func (c *Config) CheckRoundTrip(roundTrip time.Duration) Findings {
	a := c.NetworkTiming().Advise(roundTrip)
	if a.Problem == "" || !a.TooFast && c.Timing.Lease <= profileDefaults(BalancedProfile, false).Timing.Lease {
		return nil
	}
	f := c.newFinding("profile", a.Problem, a.Remedy)
	f.Severity = Warning
	return Findings{f}
}
