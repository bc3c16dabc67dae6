package config

import (
	"fmt"
	"time"
)

const (
	// lanRoundTrip is the longest round trip of a link that counts as a LAN. The profile fast is
	// recommended only for such links: a long-distance link loses more packets, and one TCP
	// retransmission takes at least 200 ms, which is longer than that profile waits for a peer.
	lanRoundTrip = 2 * time.Millisecond
	// siteLease is the shortest lease that is recommended for a long-distance link. It is the
	// shortest lease that outlasts a leader election of the store in the profile "balanced". An
	// agent waits a fifth of the lease for a peer, which is then enough for one TCP retransmission.
	// The time that this shorter lease saves makes up for the round trips of a failover. Most of
	// those round trips are needed to reconnect a remote replica.
	siteLease = 1600 * time.Millisecond
)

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

// A networkTimeout is a timeout that must cover a number of round trips.
type networkTimeout struct {
	key        string
	value      time.Duration
	roundTrips time.Duration
}

func (c *Config) networkTimeouts() []networkTimeout {
	// A write to the store takes two round trips: to the leader, and from there to a quorum. Twice
	// as many allow for jitter.
	all := []networkTimeout{{"timing.call", c.Timing.Call, 4}}
	if !c.Store.IsExternal() { // etcd's rules for its heartbeat interval and election timeout
		all = append(all, networkTimeout{"store.heartbeat", c.Store.Heartbeat, 1}, networkTimeout{"store.election", c.Store.Election, 10})
	}
	return all
}

// NetworkTiming returns the settings that depend on the round trip between the nodes.
func (c *Config) NetworkTiming() NetworkTiming {
	t := NetworkTiming{Profile: c.Profile, Lease: c.Timing.Lease, ExternalStore: c.Store.IsExternal()}
	for _, timeout := range c.networkTimeouts() {
		if limit := timeout.value / timeout.roundTrips; t.LimitedBy == "" || limit < t.MaxRoundTrip {
			t.MaxRoundTrip, t.LimitedBy = limit, timeout.key
		}
	}
	return t
}

// profileDefaults returns a configuration that has only the defaults of a profile. A lease other
// than 0 replaces that of the profile.
func profileDefaults(p Profile, lease time.Duration, externalStore bool) *Config {
	c := &Config{Profile: p, lines: map[string]int{"profile": 1}}
	if lease != 0 {
		c.Timing.Lease, c.lines["timing.lease"] = lease, 1
	}
	if externalStore {
		c.Store.Endpoints = []string{"external"}
	}
	(&loader{cfg: c, table: sharedKeyTable()}).applyDefaults()
	return c
}

// fastestTiming returns the fastest timing that tolerates the round trip, and its settings as the
// operator would write them.
func fastestTiming(roundTrip time.Duration, externalStore bool) (*Config, string) {
	for _, option := range []struct {
		profile Profile
		lease   time.Duration
	}{{FastProfile, 0}, {BalancedProfile, siteLease}, {BalancedProfile, 0}} {
		c := profileDefaults(option.profile, option.lease, externalStore)
		if roundTrip > c.NetworkTiming().MaxRoundTrip || option.profile == FastProfile && roundTrip > lanRoundTrip {
			continue
		}
		if option.lease != 0 {
			return c, fmt.Sprintf("profile: %s with timing.lease: %s", option.profile, FormatDuration(option.lease))
		}
		return c, "profile: " + string(option.profile)
	}
	c, settings, separator := profileDefaults(WANProfile, 0, externalStore), "profile: wan", " with"
	for _, timeout := range c.networkTimeouts() {
		if least := roundTrip * timeout.roundTrips; timeout.value < least {
			settings += fmt.Sprintf("%s %s of at least %s", separator, timeout.key, FormatDuration((least + time.Millisecond - 1).Truncate(time.Millisecond)))
			separator = " and"
		}
	}
	return c, settings
}

// TimingAdvice says whether a cluster's timing settings suit a measured round-trip time, and
// recommends settings.
type TimingAdvice struct {
	// Settings describes the fastest timing that tolerates the round trip.
	Settings string
	// TooFast is true if the current timeouts are too short for the round-trip time. Otherwise,
	// Saves is how much sooner a failed host would be replaced with the recommended Settings.
	TooFast bool
	Saves   time.Duration
	// Problem and Remedy are empty if the current settings should stay.
	Problem, Remedy string
}

// AdviseForRoundTrip compares the timing with the longest round trip between two sites. `baton
// config check` and `baton doctor` both use it. Only availability depends on the timing: a lease
// that is too short causes needless failovers, but never two primaries.
func (t NetworkTiming) AdviseForRoundTrip(roundTrip time.Duration) TimingAdvice {
	best, settings := fastestTiming(roundTrip, t.ExternalStore)
	a := TimingAdvice{Settings: settings, TooFast: roundTrip > t.MaxRoundTrip}
	measured := "the longest round trip between sites is " + formatRoundTrip(roundTrip)
	switch {
	case a.TooFast:
		a.Problem = fmt.Sprintf("%s, but %s allows only %s, so the store can time out and cause needless failovers",
			measured, t.LimitedBy, formatRoundTrip(t.MaxRoundTrip))
	case t.Lease > best.Timing.Lease && roundTrip <= best.NetworkTiming().MaxRoundTrip:
		a.Saves = t.Lease - best.Timing.Lease
		a.Problem = fmt.Sprintf("%s, so the lease of %s delays the replacement of a lost host by %s more than necessary",
			measured, FormatDuration(t.Lease), FormatDuration(a.Saves))
	default:
		return a
	}
	a.Remedy = "use " + settings + ", and the defaults for the other timeouts"
	return a
}

func formatRoundTrip(d time.Duration) string { return d.Round(100 * time.Microsecond).String() }

// CheckRoundTrip returns a warning if the timing does not suit the longest round trip between this
// host and another site. A lease is reported as too long only if it exceeds the lease of the
// default profile.
func (c *Config) CheckRoundTrip(roundTrip time.Duration) Findings {
	a := c.NetworkTiming().AdviseForRoundTrip(roundTrip)
	if a.Problem == "" || !a.TooFast && c.Timing.Lease <= profileDefaults(BalancedProfile, 0, false).Timing.Lease {
		return nil
	}
	f := c.NewFinding("profile", a.Problem, a.Remedy)
	f.Severity = Warning
	return Findings{f}
}
