package drivers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/ops/advise"
)

// The size of every connection pool with default settings, and the pause of every worker between
// writes.
const (
	poolSize      = 3
	workerPauseMS = 100 // milliseconds
)

// configureClient fills in the ClientConfig of a case, and chooses its program.
func (b *Bench) configureClient(ctx context.Context, s *benchCase) error {
	host, port, err := s.accessMethod.hostPort(b.lab)
	if err != nil {
		return err
	}
	user, password := b.lab.AppCredentials()
	s.client = ClientConfig{Kind: s.driver.Name, Host: host, Port: port, User: user, Password: password,
		Database: "app", Table: writesTable, Pool: poolSize, Workers: s.driver.workers, Pause: workerPauseMS}
	for _, n := range b.lab.DataNodes() {
		node, _, err := net.SplitHostPort(b.lab.DirectAddress(n))
		if err != nil {
			return fmt.Errorf("parse the address of %s: %w", n, err)
		}
		s.client.Agents = append(s.client.Agents, node)
	}
	if b.Switchovers.Count > 0 {
		b.Switchovers.configureClient(&s.client)
		// PyMySQL would load all CA certificates for each connection, which takes longer than a switchover.
		s.environment = []string{"SSL_CERT_FILE=/dev/null"}
	}
	if s.settings == DefaultSettings {
		return nil
	}

	if b.LongStatement > 0 {
		s.client.FirstStatement = fmt.Sprintf("DO SLEEP(%g)", b.LongStatement.Seconds())
	}
	if err := b.installAdvice(ctx, s); err != nil {
		return fmt.Errorf("install the advice for %s: %w", s, err)
	}
	return nil
}

// installAdvice runs `baton advise client`, and saves the files that it prints. It changes only their TLS options.
// It applies the kernel settings and compiles Go code; the client's program loads the other files.
func (b *Bench) installAdvice(ctx context.Context, s *benchCase) error {
	args := []string{"advise", "client", "--for", s.driver.AdviceKind, "--config", b.lab.ConfigFile(b.lab.DataNodes()[0]), "-o", "json"}
	if !s.accessMethod.connectorOnly {
		args = append(args, "--connect", net.JoinHostPort(s.client.Host, strconv.Itoa(s.client.Port)))
	}
	out, err := runCommand(ctx, b.Binary, args...)
	if err != nil {
		return err
	}
	var advice advise.ClientAdvice
	if err := json.Unmarshal(out, &advice); err != nil {
		return err
	}

	dir := filepath.Join(b.lab.Dir, "drivers", s.driver.Name+"-"+s.accessMethod.Name)
	s.client.AdviceDir = dir
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for _, f := range advice.Files {
		path := filepath.Join(dir, f.Name)
		if s.client.TLS {
			f.Text = enableTLS.Replace(f.Text)
		} else {
			f.Text = mariaDBJDBCURL.ReplaceAllString(f.Text, "${0}sslMode=disable&")
		}
		if err := os.WriteFile(path, []byte(f.Text), 0o644); err != nil {
			return err
		}
		switch f.Name {
		case advise.SysctlFile:
			_, err = runCommand(ctx, "ip", "netns", "exec", b.lab.Network.Namespace(advisedHost), "sysctl", "-p", path)
		case advise.JVMSecurityFile:
			s.environment = append(s.environment, "JAVA_TOOL_OPTIONS=-Djava.security.properties="+path)
		case advise.JVMOptionsFile:
			s.environment = append(s.environment, "JDK_JAVA_OPTIONS=@"+path)
		case goAdviceFile:
			s.program, err = buildGoProgram(ctx, path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// enableTLS adds TLS to the printed files of the drivers that do not use it by default.
var enableTLS = strings.NewReplacer(
	"/shop?timeout=", "/shop?tls=skip-verify&timeout=",
	"createPool({", "createPool({ ssl: { rejectUnauthorized: false },",
	"PDO::ATTR_ERRMODE", "PDO::MYSQL_ATTR_SSL_CIPHER => 'DEFAULT', PDO::MYSQL_ATTR_SSL_VERIFY_SERVER_CERT => false, PDO::ATTR_ERRMODE",
)

// mariaDBJDBCURL matches a URL of MariaDB Connector/J up to its options. That driver requires TLS by default.
var mariaDBJDBCURL = regexp.MustCompile(`jdbc:mariadb://[^?\s]*\?`)

// goAdviceFile is the name of the printed Go file, and of the placeholder that it replaces.
const goAdviceFile = "database.go"

// buildGoProgram compiles the Go driver program with a printed file, and returns the program's path.
// The working directory must be the root of the repository.
func buildGoProgram(ctx context.Context, file string) (string, error) {
	const source = "./test/client/driver"
	program, overlayFile := file+".program", file+".overlay"
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(source, goAdviceFile): file}})
	if err == nil {
		err = os.WriteFile(overlayFile, overlay, 0o644)
	}
	if err == nil {
		_, err = runCommand(ctx, "go", "build", "-ldflags", "-s -w", "-overlay", overlayFile, "-o", program, source)
	}
	return program, err
}

// runCommand returns the standard output of a command, or an error with its standard error.
func runCommand(ctx context.Context, name string, args ...string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, name, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, exit.Stderr)
	}
	return out, err
}
