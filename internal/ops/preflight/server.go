package preflight

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// Servers are those of the cluster: this host's over its unix socket as the
// agent, the others over TCP as the account of probes, which may do nothing but
// log in and read variables.
type Servers struct {
	cfg       *config.Config
	passwords config.Passwords
	patience  time.Duration
}

func newServers(cfg *config.Config, patience time.Duration) Servers {
	passwords, _ := cfg.Passwords() // what is wrong with the files is said by Config.CheckFiles
	return Servers{cfg: cfg, passwords: passwords, patience: patience}
}

// LookAtServer is a config.ServerLooker.
func (s Servers) LookAtServer(ctx context.Context, n config.Node) (config.ServerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	server := s.cfg.ServerOf(n.Name)
	if n.Name != s.cfg.Node {
		at := netip.AddrPortFrom(n.Address, uint16(server.Port)).String()
		seen, err := askWith(ctx, "tcp", at, db.Account{User: server.Probe.User, Password: s.passwords.Probe.Reveal()}, s.tls(n))
		if dbtls.IsError(err) {
			return seen, fmt.Errorf("%w: %w", config.ErrServerTLS, err)
		}
		if err == nil && seen.Unsupported == nil && !s.cfg.IsWitness() {
			seen.Privileges = s.replicationLogin(ctx, n, at)
		}
		return seen, err
	}

	agent := db.Account{User: server.User, Password: s.passwords.Agent.Reveal()}
	seen, err := ask(ctx, "unix", server.Socket, agent)
	if err != nil && !errors.Is(err, config.ErrServerUnreachable) {
		return s.asAdministrator(ctx, server, err)
	}
	if err != nil || seen.Unsupported != nil || seen.Flavor != server.Flavor {
		return seen, err // of another flavor nothing more can be said
	}
	return s.own(ctx, seen, server, agent)
}

// asAdministrator asks a server that turns the agent away for why, which is said once, and
// for everything else, so that not only that is known.
func (s Servers) asAdministrator(ctx context.Context, server config.Server, why error) (config.ServerInfo, error) {
	root := db.Account{User: "root"} // by the socket, as `mysql` in the same shell
	seen, err := ask(ctx, "unix", server.Socket, root)
	if os.Geteuid() != 0 || err != nil {
		return config.ServerInfo{}, why
	}
	if seen.Unsupported != nil || seen.Flavor != server.Flavor {
		return seen, nil
	}
	seen, err = s.own(ctx, seen, server, root)
	seen.Privileges = []config.PrivilegeProblem{turnedAway(server.User, "localhost", server.PasswordFile, why)}
	return seen, err
}

// open connects to this host's server as the agent does.
func (s Servers) open(server config.Server, agent db.Account) (db.Server, error) {
	speaks, err := drivers.ForFlavor(server.Flavor)
	if err != nil {
		return nil, err
	}
	return speaks.Open(db.Config{
		Socket: server.Socket, ExtraPort: server.ExtraPort, Agent: agent,
		Writer: db.Account{User: server.Writer.User, Password: s.passwords.Writer.Reveal()},
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }, // whom it follows is not asked
	})
}

// ReadOnly reports whether this host's server refuses its clients' writes.
func ReadOnly(ctx context.Context, cfg *config.Config) (bool, error) {
	if cfg.Self().Role == cluster.WitnessRole {
		return false, errors.New("this node is a witness, and has no account on it")
	}
	s := newServers(cfg, patience)
	ctx, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	server := cfg.ServerOf(cfg.Node)
	driver, err := s.open(server, db.Account{User: server.User, Password: s.passwords.Agent.Reveal()})
	if err != nil {
		return false, err
	}
	defer driver.Close()
	seen, err := driver.Observe(ctx)
	return seen.Server.ReadOnly, err
}

// own asks this host's server what its driver knows.
func (s Servers) own(ctx context.Context, seen config.ServerInfo, server config.Server,
	agent db.Account) (config.ServerInfo, error) {
	driver, err := s.open(server, agent)
	if err != nil {
		return seen, err
	}
	defer driver.Close()
	id, err := driver.Identify(ctx)
	if err != nil {
		return seen, asSilence(err)
	}
	seen.Local = true
	seen.Version, seen.ID, seen.BinLog, seen.LogUpdates = id.Version, id.ID, id.BinLog, id.LogUpdates
	seen.Port, seen.ExtraPort, seen.BinlogFormat, seen.StrictGTID, seen.SemiSync = id.Port, id.ExtraPort,
		id.BinlogFormat, id.StrictGTID, id.SemiSync
	seen.NonDurableSettings, seen.CommitNotSynced, seen.GTIDDisabled, seen.PerfSchemaDisabled, seen.RelayLogRecovery = id.NonDurableSettings,
		id.CommitNeedsBinlogRecovery, id.NoGTID, id.NoPerformanceSchema, id.RelayLogRecovery
	seen.Startup = config.StartupOptions(id.RestartOptions)
	if err := replicates(ctx, server, agent, &seen); err != nil && sqlbase.ErrorCode(err) == 0 {
		return seen, asSilence(err)
	} // what the server refuses for want of a privilege is found below
	seen.TLSError = s.certificateProblem(ctx, driver)
	if server.ExtraPort != 0 && server.ExtraPort == seen.ExtraPort {
		at := fmt.Sprintf("127.0.0.1:%d", server.ExtraPort) // as the agent's driver does
		if _, err := askWith(ctx, "tcp", at, agent, &dbtls.Client{Mode: dbtls.Always(dbtls.Preferred)}); err != nil {
			seen.ExtraPortError = err.Error()
		}
	}

	if clones, can := driver.(db.Cloner); can {
		seen.ClonePluginMissing = errors.Is(clones.CheckClonePlugin(ctx), db.ErrNoClonePlugin)
	}
	found, err := driver.CheckAccounts(ctx)
	for _, f := range found {
		seen.Privileges = append(seen.Privileges, config.PrivilegeProblem{Account: f.Account, Name: f.Privilege,
			Excess: f.Excess, Remedy: f.FixSQL})
	}
	switch err = asSilence(err); {
	case err == nil:
	case errors.Is(err, config.ErrServerUnreachable):
		return seen, err
	default: // the agent was let in above, so it is the account of the write probe
		seen.Privileges = append(seen.Privileges, turnedAway(server.Writer.User, "localhost",
			server.Writer.PasswordFile, err))
	}

	return seen, nil
}

// turnedAway is an account that the server does not let in.
func turnedAway(user, host, passwordFile string, why error) config.PrivilegeProblem {
	mend := "run accounts.sql of `baton init` on the primary"
	if passwordFile != "" {
		mend += ", or give the account the password in " + passwordFile
	}
	if refused, is := errors.AsType[*db.AccountRefusedError](why); is {
		why = refused.Err // the rest is said here
	}
	return config.PrivilegeProblem{Account: "'" + user + "'@'" + host + "'", Name: "to log in",
		Remedy: fmt.Sprintf("%s: %v", mend, why)}
}

// replication reports what keeps this host's server from replicating from the
// one at address.
func (s Servers) replication(ctx context.Context, address string, tls *dbtls.Client) []config.PrivilegeProblem {
	account := s.cfg.ServerOf(s.cfg.Node).Replication
	pool, err := openWith("tcp", address, db.Account{User: account.User, Password: s.passwords.Replication.Reveal()}, nil, tls)
	if err != nil {
		return nil // an account without a name: the file is judged for that
	}
	defer pool.Close()
	var who string
	err = pool.QueryRowContext(ctx, "SELECT CONCAT(QUOTE(SUBSTRING_INDEX(CURRENT_USER(), '@', 1)), '@', QUOTE(SUBSTRING_INDEX(CURRENT_USER(), '@', -1)))").Scan(&who)
	if err = asSilence(err); err != nil {
		if errors.Is(err, config.ErrServerUnreachable) {
			return nil // it has just answered; that will be said of it another time
		}
		return []config.PrivilegeProblem{turnedAway(account.User, s.cfg.Self().Address.String(), account.PasswordFile, err)}
	}

	var may int
	err = pool.QueryRowContext(ctx, "SELECT COUNT(*) FROM information_schema.user_privileges WHERE privilege_type IN ('REPLICATION SLAVE', 'REPLICATION REPLICA') AND grantee = ?", who).Scan(&may)
	if err != nil || may > 0 {
		return nil
	}
	const needs = "REPLICATION SLAVE"
	return []config.PrivilegeProblem{{Account: who, Name: needs, Remedy: fmt.Sprintf("GRANT %s ON *.* TO %s", needs, who)}}
}

// open prepares a connection, and connects to nothing yet. said, if it is not nil, hears
// what the server says before anybody has logged in.
func open(network, address string, a db.Account, said *greeting) (*sql.DB, error) {
	return openWith(network, address, a, said, nil)
}

// openWith is open with a TLS policy.
func openWith(network, address string, a db.Account, said *greeting, tls *dbtls.Client) (*sql.DB, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr = a.User, a.Password, network, address
	c.InterpolateParams = true
	c.Logger = &mysql.NopLogger{}
	c.ConnectionAttributes = "program_name:baton-check"
	c.Params = sqlbase.SessionVariables()
	if said != nil {
		c.DialFunc = said.dial
	}
	connector, err := tls.Connector(c)
	if err != nil {
		return nil, fmt.Errorf("connect to %s as %s: %w", address, a.User, err)
	}
	return sql.OpenDB(connector), nil
}

// ask reads what every account may read of every server.
func ask(ctx context.Context, network, address string, a db.Account) (config.ServerInfo, error) {
	return askWith(ctx, network, address, a, nil)
}

// askWith is ask with a TLS policy.
func askWith(ctx context.Context, network, address string, a db.Account, tls *dbtls.Client) (config.ServerInfo, error) {
	var said greeting
	pool, err := openWith(network, address, a, &said, tls)
	if err != nil {
		return config.ServerInfo{}, err
	}
	defer pool.Close()
	v, err := variables(ctx, pool, flavor.IdentifyQuery)
	if err != nil {
		err = fmt.Errorf("ask the server at %s as %s: %w", address, a.User, asSilence(err))
		if v = map[string]string{"version": said.version()}; v["version"] == "" {
			return config.ServerInfo{}, err
		}
	}

	if no, refused := errors.AsType[*flavor.Error](flavor.CheckSupported(v)); refused {
		return config.ServerInfo{Flavor: flavor.FlavorOf(v), Version: v["version"], Unsupported: no}, nil
	}
	if err != nil {
		return config.ServerInfo{}, err
	}
	v, err = variables(ctx, pool, settings)
	if err != nil {
		return config.ServerInfo{}, fmt.Errorf("ask the server at %s as %s: %w", address, a.User, asSilence(err))
	}
	id, _ := strconv.ParseUint(v["server_id"], 10, 32) // no number: unknown, as 0 is
	return config.ServerInfo{Flavor: flavor.FlavorOf(v), Version: v["version"],
		ID: uint32(id), BinLog: v["log_bin"] == "ON",
		LogUpdates: v["log_slave_updates"] == "ON" ||
			v["log_replica_updates"] == "ON", Settings: v, Filters: filtersIn("", v)}, nil
}

// settings are what is judged of every server. The flavors have different ones.
const settings = `SHOW GLOBAL VARIABLES WHERE Variable_name IN
	('version', 'server_id', 'log_bin', 'log_slave_updates', 'log_replica_updates', 'gtid_strict_mode', 'tx_read_only', 'transaction_read_only',
	'bind_address', 'skip_networking', 'slave_skip_errors', 'replica_skip_errors',
	'require_secure_transport', 'rpl_semi_sync_master_enabled', 'rpl_semi_sync_slave_enabled')
	OR Variable_name LIKE 'replicate%'`

// variables reads what SHOW VARIABLES answers.
func variables(ctx context.Context, pool *sql.DB, show string) (map[string]string, error) {
	rows, err := query(ctx, pool, show)
	return sqlbase.VariablesByName(rows), err
}

func query(ctx context.Context, pool *sql.DB, q string) ([]map[string]string, error) {
	rows, err := pool.QueryContext(ctx, q)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	return sqlbase.ScanRows(rows)
}

// asSilence marks every error but a refusal: that tells of the server, the others
// only that there was no answer.
func asSilence(err error) error {
	if err == nil || errors.Is(err, config.ErrServerUnreachable) || sqlbase.VerdictOf(err) == db.VerdictDenied {
		return err
	}
	return fmt.Errorf("%w: %w", config.ErrServerUnreachable, err)
}
