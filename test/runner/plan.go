package main

import (
	"slices"
	"strings"
)

// This file decides how the tests of each package run. Packages are named by their directory, and
// "/..." includes the subdirectories. A test name is a regular expression that must match the whole
// name; a slash selects a subtest.

// A part is a set of tests. The Makefile runs it as the target test-PART.
type part string

// The parts of make test.
const (
	partCore        part = "core"        // tests that only compute
	partIntegration part = "integration" // all other tests that need at most root and MariaDB
	partE2ESmoke    part = "e2e-smoke"
)

// The parts of make test-system.
const (
	partThirdParty part = "third-party"
	partPool       part = "pool" // tiers.go decides which of its tests a commit runs
)

var (
	basicParts  = []part{partCore, partIntegration, partE2ESmoke}
	systemParts = []part{partThirdParty, partPool}
)

const (
	e2ePackage     = "test/e2e"
	systemdPackage = "test/systemd/e2e"
)

var labPackages = []string{e2ePackage, systemdPackage}

var corePackages = []string{"internal/core/...", "test/scenario", "test/sim/..."}

// systemTests lists the tests that need MySQL or another third-party program. They run in make
// test-system, and all other tests of the package run in make test.
var systemTests = map[string][]string{
	"internal/agent/endpointmgr": {"TestBGP_RefusedSessionIsReportedAndRetried", "TestEndpointFailures_AreReportedAndRetried",
		"TestProxies_AreConfiguredAndReportProblems", "TestHAProxy_StopsRoutingToLostNode", "TestProxySQL_StopsRoutingReadsToLostNode"},
	"internal/agent/errant": {"TestRewindOnMySQL_.*"},
	"internal/agent/notify": {"TestMailSender_DeliversToRealServer", "TestMailSender_SupportsLOGINAuth", "TestMailSender_ReportsServerErrors"},
	"internal/api/public": {"TestHAProxy_RoutesByHealthChecks", "TestMetrics_PassPromtoolLint", "TestAlertRules_PassPromtool", "TestDashboard_FleetTableRanksClusters",
		"TestDashboard_ShowsNoPrimaryWithoutQuorum", "TestDashboard_ShowsBoundsOfUncertainOutage"},
	"internal/cli": {"TestKeepalived_MovesVIPWithPrimary"},

	"internal/db/binlog/backfill": {"TestBackfill_RealServersReceiveMissingTransactions/mysql"},
	"internal/db/compare":         {"TestRun_OnMySQL", "TestRun_OnMixedMySQLVersions"},
	"internal/db/binlog/txreport": {"TestReport_RealServersListErrantTransactions/mysql"},

	"internal/endpoint/dns/resolver": {"TestCheck_ReportsResolverThatCachesTooLong"},
	"internal/endpoint/dns/server":   {"TestNotify_UpdatesRealSecondaryNameServer"},
	"internal/endpoint/kv/consul":    {"TestEndpoint_WorksWithRealConsul"},
	"internal/endpoint/routing/bfd":  {"TestSession_InteroperatesWithFRRAndBIRD"},

	"internal/fleet/catalogue": {"TestSQLStatements_KeepCatalogueTableUpToDate/mysql"},

	"internal/ops/preflight": {"TestCheck_ListsLargeTablesWithoutPrimaryKey/mysql", "TestCheck_ReportsSettingsUnsuitableForPrimary/MySQL_.*",
		"TestCheck_RecommendsRewindOnMySQL", "TestCheckAgentStartup_ReportsMisconfiguredMySQL", "TestCheckAgentStartup_RejectsUnsupportedServers/Group_Replication", "TestCheckAgentStartup_RejectsWrongServerFlavor"},
	"internal/ops/setup": {"TestAccounts_OperatorAccountIsNeverAltered/mysql", "TestAccounts_PasswordsCanBeRotated/mysql", "TestPreflight_ReportsMySQLProblems",
		"TestPreflight_ChecksServerVersion", "TestBinaryLog_IsResetOnlyIfMySQLServerIsEmpty", "TestSetup_MySQLReplicaStaysReadOnly",
		"TestSetup_AdoptsOldSemiSyncPluginsWithoutRestart", "TestSetup_RestartsForGTIDsOnlyWithoutOtherCopies"},

	"internal/platform/kernel": {"TestHeaders_DefineEverythingThatBatonUses"},

	"packaging":        {"TestPackages_HaveExpectedContentsAndVersions"},
	"test/client":      {"TestConnector_ResendsRequestOnlyIfSafe/mysql", "TestServerList_ReadsLagOnOldMySQL"},
	"test/lab":         {"TestKeepalivedBaseline_FailsOver"},
	"test/lab/drivers": {"TestPrograms_HaveValidSyntax"},
	"test/recipes":     {"TestDNSFlushHook_UpdatesRealCaches"},
}

// basicTests is the reverse of systemTests, for packages that mostly belong to make test-system.
// The listed tests run in make test, and all other tests of the package run in make test-system.
var basicTests = map[string][]string{
	"internal/db/mysql": nil,

	"internal/endpoint/dns/rfc2136":  {"TestOpen_RejectsInvalidSecretWithoutLeakingIt", "TestEndpoint_RejectsUntrustedResponses"},
	"internal/endpoint/kv/zookeeper": {"TestObserve_ReportsProtocolErrors", "TestObserve_HonoursDeadlineWithHungServer"},

	"internal/endpoint/proxy/haproxy":     {"TestHealthStatus_.*", "TestCanShutdownConnectingSessions_DependsOnHAProxyVersion", "TestServerState_DerivesReadinessFromAdminState"},
	"internal/endpoint/proxy/mysqlrouter": nil,
	"internal/endpoint/proxy/nginx":       nil,
	"internal/endpoint/proxy/proxysql":    nil,

	"internal/endpoint/routing/bgp": nil,
	"internal/endpoint/routing/frr": {"TestReadNeighbors_.*", "TestReadAnnouncement_.*"},

	e2ePackage: {"TestFailover_LosesNoWritesForAnyPrimaryFault/crash", "TestFailover_LosesNoWritesForAnyPrimaryFault/power", "TestFailover_LosesNoWritesForAnyPrimaryFault/freeze",
		"TestFailover_LosesNoWritesForAnyPrimaryFault/partition", "TestSwitchoverUnderLoad_InterruptsNoConnectOrLogin"},
	systemdPackage: nil,
}

// All packages run under the race detector, except those in the next two lists.
var (
	// packagesWithoutGoroutines cannot have data races, and the detector would make them several
	// times slower.
	packagesWithoutGoroutines = []string{"internal", "internal/config", "internal/config/generate", "internal/core/...",
		"internal/monitor/reasons", "internal/ops/importer", "internal/platform/kernel", "packaging", "test/scenario", "test/sim/..."}

	otherRaceExceptions = []string{
		// GoBGP writes package variables whenever a speaker starts. An agent has one speaker, but
		// these tests have several in one process.
		"internal/endpoint/routing/bgp",
		// These test the release binary in other processes. Slow clients would distort the outages
		// that they measure.
		e2ePackage, systemdPackage,
	}
)

// serialPackages run one at a time, after the other packages of their part. Their tests depend on
// short timers, which the servers of another test could delay, or they occupy the CPUs with
// real-time priority.
var serialPackages = []string{
	"internal/coord/store/...", "internal/endpoint/routing/bfd", "internal/endpoint/routing/bgp", "internal/endpoint/vip",
	"internal/platform/realtime",
}

// A selection is a subset of the tests of one package. The zero value selects all tests.
type selection struct {
	names  []string
	invert bool // select all tests except the named ones
}

// assignTests returns the tests of a package that each part runs. One part runs all tests that the
// other parts do not name, so each test is in exactly one part.
func assignTests(pkg string) map[part]selection {
	basic, system := partIntegration, partThirdParty
	switch {
	case matchesAny(pkg, corePackages):
		basic = partCore
	case pkg == e2ePackage:
		basic, system = partE2ESmoke, partPool
	case pkg == systemdPackage:
		system = partPool
	}

	if names, ok := basicTests[pkg]; ok {
		return split(names, basic, system)
	}
	parts := split(systemTests[pkg], system, basic)
	if name, ok := pooledPackageTests[pkg]; ok {
		parts[partPool] = selection{names: []string{name}}
		parts[basic] = selection{names: append([]string{name}, systemTests[pkg]...), invert: true}
	}
	return parts
}

// split assigns the named tests to one part, and the remaining tests to another.
func split(names []string, named, remaining part) map[part]selection {
	if len(names) == 0 {
		return map[part]selection{remaining: {}}
	}
	return map[part]selection{named: {names: names}, remaining: {names: names, invert: true}}
}

func usesRaceDetector(pkg string) bool {
	return !matchesAny(pkg, packagesWithoutGoroutines) && !matchesAny(pkg, otherRaceExceptions)
}

func matchesAny(pkg string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		parent, recursive := strings.CutSuffix(pattern, "/...")
		return pkg == parent || recursive && strings.HasPrefix(pkg, parent+"/")
	})
}
