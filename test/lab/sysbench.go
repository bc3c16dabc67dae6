package lab

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/test/lab/process"
)

// Sysbench runs sysbench's OLTP workloads on the tables app.sbtest1, app.sbtest2 and so on.
// A lab has one run at a time.
type Sysbench struct {
	labEnv
	servers *Servers
}

// SysbenchOptions describes a workload. Zero values select the defaults that the field comments
// give. Prepare and Start need the same Tables and Rows.
type SysbenchOptions struct {
	Script  string // sysbench script; default oltp_write_only
	Tables  int    // number of tables; default 4
	Rows    int    // rows per table; default 10,000
	Threads int    // number of threads; default 8
	Rate    int    // transactions per second; default unlimited
}

func (o SysbenchOptions) script() string { return cmp.Or(o.Script, "oltp_write_only") }

func (o SysbenchOptions) tableFlags() []string {
	return []string{"--db-driver=mysql", "--mysql-db=app", "--rand-type=uniform",
		"--tables=" + strconv.Itoa(cmp.Or(o.Tables, 4)), "--table-size=" + strconv.Itoa(cmp.Or(o.Rows, 10_000))}
}

// A SysbenchResult covers the whole seconds that sysbench has reported.
type SysbenchResult struct {
	Seconds      float64 `json:"seconds"`
	Transactions int     `json:"transactions"`
	PerSecond    []int   `json:"per_second"` // transactions in each second
	P95MS        float64 `json:"p95_ms"`     // the median of each second's 95th percentile of latency
	Reconnects   int     `json:"reconnects"`
}

// TPS returns the transactions per second.
func (r SysbenchResult) TPS() float64 {
	if r.Seconds == 0 {
		return 0
	}
	return float64(r.Transactions) / r.Seconds
}

// The process of a run is recorded under sysbenchName and runs on the client host sysbenchHost.
const (
	sysbenchName = "sysbench"
	sysbenchHost = "cl"
	sysbenchLog  = "sysbench.log"
)

//go:embed sysbench.lua
var sysbenchScript []byte

// CheckSysbench returns an error with the remedy if sysbench is not installed.
func CheckSysbench() error {
	if _, err := exec.LookPath("sysbench"); err != nil {
		return errors.New("program sysbench not found: install the package sysbench, or run `scripts/setup.sh bench` in Baton's source tree")
	}
	return nil
}

// Prepare creates and fills the tables on the primary, replacing earlier ones, and waits
// until every replica has them.
func (s *Sysbench) Prepare(ctx context.Context, o SysbenchOptions) error {
	if err := CheckSysbench(); err != nil {
		return err
	}
	primary, err := s.servers.WritablePrimary(ctx)
	if err != nil {
		return fmt.Errorf("prepare sysbench: %w", err)
	}
	for _, command := range []string{"cleanup", "prepare"} {
		// Connect as root, because the application account may lack the CREATE privilege.
		args := append(o.tableFlags(), "--mysql-user=root", "--mysql-socket="+s.serverSocket(primary), o.script(), command)
		if err := process.Run(ctx, "sysbench", args...); err != nil {
			return err
		}
	}
	return (&Replication{s.labEnv, s.servers}).waitUntilSynced(ctx)
}

// Start starts sysbench on a client host, with the application's account and through the VIP.
// It returns once a transaction has committed. The run reconnects after any error, and lasts
// until Stop or the end of the lab.
func (s *Sysbench) Start(ctx context.Context, o SysbenchOptions) error {
	if err := CheckSysbench(); err != nil {
		return err
	}
	if s.Hardened {
		return errors.New("sysbench connects without TLS: use a lab without --hardened")
	}
	if _, err := s.runningProcess(sysbenchName); err == nil {
		return errors.New("sysbench is already running in this lab: stop it first")
	}
	script, login := s.path(sysbenchHost, "sysbench.lua"), s.path(sysbenchHost, "sysbench.conf")
	if err := errors.Join(
		writeFile(script, sysbenchScript, 0o640),
		writeFile(login, fmt.Appendf(nil, "mysql-user=%s\nmysql-password=%s\n", appUser, s.Secrets.App), 0o600),
		writeFile(s.path(sysbenchHost, sysbenchLog), nil, 0o640),
	); err != nil {
		return err
	}
	args := append([]string{"sysbench", script, "--config-file=" + login, "--mysql-host=" + s.WriterVIPs()[0].String(),
		"--threads=" + strconv.Itoa(cmp.Or(o.Threads, 8)), "--rate=" + strconv.Itoa(o.Rate),
		"--time=0", "--report-interval=1", "--db-ps-mode=disable"}, o.tableFlags()...)
	if _, err := s.start(sysbenchHost, sysbenchName, sysbenchLog, append(args, "run"),
		"BATON_SYSBENCH_SCRIPT="+o.script()); err != nil {
		return err
	}
	if err := s.waitForResult(ctx, "sysbench commits", func(r SysbenchResult) bool { return r.Transactions > 0 }); err != nil {
		return errors.Join(err, s.kill(context.WithoutCancel(ctx), sysbenchName))
	}
	return nil
}

// AwaitCommits waits until sysbench has committed in a second that began after the call.
func (s *Sysbench) AwaitCommits(ctx context.Context) error {
	before, err := s.Result()
	if err != nil {
		return err
	}
	return s.waitForResult(ctx, "sysbench commits again", func(r SysbenchResult) bool {
		n := len(r.PerSecond)
		return n >= len(before.PerSecond)+2 && r.PerSecond[n-1] > 0
	})
}

// Measure runs sysbench for the given whole seconds after a second of warm-up, and returns
// the result without the warm-up.
func (s *Sysbench) Measure(ctx context.Context, o SysbenchOptions, length time.Duration) (SysbenchResult, error) {
	if err := s.Start(ctx, o); err != nil {
		return SysbenchResult{}, err
	}
	warm, err := s.Result()
	skip := len(warm.PerSecond)
	if err == nil {
		err = sleepContext(ctx, length-time.Second)
	}
	if err == nil {
		err = s.waitForResult(ctx, "sysbench has reported the last second", func(r SysbenchResult) bool {
			return len(r.PerSecond) >= skip+int(length/time.Second)
		})
	}
	if _, stopErr := s.Stop(ctx); err != nil || stopErr != nil {
		return SysbenchResult{}, errors.Join(err, stopErr)
	}
	return s.resultAfter(skip)
}

// waitForResult waits until the result of the current run satisfies done.
func (s *Sysbench) waitForResult(ctx context.Context, what string, done func(SysbenchResult) bool) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	p, _ := process.Lookup(s.Dir, sysbenchName)
	log := s.path(sysbenchHost, sysbenchLog)
	return WaitProcessReady(ctx, p, what, log, func(context.Context) error {
		r, err := s.Result()
		if err == nil && !done(r) {
			err = fmt.Errorf("the sysbench output ends with: %s", readTail(log, 400))
		}
		return err
	})
}

// Result returns what the current or last run has reported so far.
func (s *Sysbench) Result() (SysbenchResult, error) { return s.resultAfter(0) }

func (s *Sysbench) resultAfter(skip int) (SysbenchResult, error) {
	output, err := os.ReadFile(s.path(sysbenchHost, sysbenchLog))
	if err != nil {
		return SysbenchResult{}, fmt.Errorf("read sysbench's output: %w", err)
	}
	return parseSysbench(string(output), skip), nil
}

// Stop ends the run and returns its result. It is an error if sysbench has exited by itself.
func (s *Sysbench) Stop(ctx context.Context) (SysbenchResult, error) {
	if _, err := s.runningProcess(sysbenchName); err != nil {
		return SysbenchResult{}, fmt.Errorf("%w: %s", err, readTail(s.path(sysbenchHost, sysbenchLog), 400))
	}
	if err := s.kill(context.WithoutCancel(ctx), sysbenchName); err != nil {
		return SysbenchResult{}, err
	}
	return s.Result()
}

// parseSysbench sums the lines that sysbench.lua prints, without the first skip reports.
func parseSysbench(output string, skip int) SysbenchResult {
	r := SysbenchResult{Reconnects: strings.Count(output, "baton-reconnect\n")}
	var latencies []float64
	for line := range strings.Lines(output) {
		var seconds, p95 float64
		var transactions int
		_, err := fmt.Sscanf(line, "baton-report %f %d %f\n", &seconds, &transactions, &p95)
		if err != nil || !strings.HasSuffix(line, "\n") {
			continue
		}
		if skip--; skip >= 0 {
			continue
		}
		r.Seconds += seconds
		r.Transactions += transactions
		r.PerSecond = append(r.PerSecond, transactions)
		if transactions > 0 {
			latencies = append(latencies, p95)
		}
	}
	r.P95MS = rangeOf(latencies, func(ms float64) float64 { return ms }).Median
	return r
}
