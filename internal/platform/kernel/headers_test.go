package kernel

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

const repositoryRoot = "../../.."

// missingInHeaders lists, for the headers of each version, the names that Baton uses although the
// headers lack them, and what Baton does on such a kernel.
var missingInHeaders = map[string]map[string]string{
	"4.18": {
		"NFT_META_TIME_NS":    "fallback lease-timer",
		"SYS_PIDFD_OPEN":      "fallback process-polling",
		"NFT_TABLE_F_OWNER":   "the table has no owner, and the agent repairs external changes",
		"NFT_TABLE_F_PERSIST": "the table has no owner, and the agent repairs external changes",
		"NFTA_TABLE_USERDATA": "the kernel ignores the attribute, which is a comment",
		"NFTA_TABLE_OWNER":    "the attribute is only read",
		"IFA_PROTO":           "the kernel ignores the attribute, and the metric identifies a VIP",
	},
	"5.14": {"IFA_PROTO": "the kernel ignores the attribute, and the metric identifies a VIP"},
}

// notKernelInterface matches the names that no kernel's UAPI headers define: constants of the C
// library, process flags in /proc, MySQL's error codes, types and helpers of x/sys, and the nftables
// expression notrack, which has no attributes.
var notKernelInterface = regexp.MustCompile(`^(AF_\w+|SOCK_(STREAM|DGRAM|RAW|CLOEXEC|NONBLOCK)|SOL_NETLINK|MSG_(PEEK|DONTWAIT)|[RWX]_OK|ST_RDONLY|ENOTSUP|` +
	`IPV6_(JOIN|LEAVE)_GROUP|SHUT_RDWR|TCP_LISTEN|expr\.Notrack|[EC]R_\w+|` +
	`PF_(EXITING|POSTCOREDUMP|DUMPCORE|SIGNALED)|(Errno|Signal|NlMsghdr|Sockaddr|Major|Minor|NsecTo\w+|ByteSliceToString|ParseSocketControlMessage|(Raw)?Syscall6?)\(\))$`)

// systemCallOfWrapper maps the prefixes of x/sys functions to system calls with another name.
var systemCallOfWrapper = map[string]string{"Setsockopt": "setsockopt", "Getsockopt": "getsockopt", "Ioctl": "ioctl",
	"Fcntl": "fcntl", "SetNonblock": "fcntl", "Exec": "execve"}

// TestHeaders_DefineEverythingThatBatonUses fails if new code uses a constant, a system call or an
// nftables expression that the kernel of RHEL 8 or 9 lacks. Probe for the feature, add a fallback,
// and list the name in missingInHeaders.
func TestHeaders_DefineEverythingThatBatonUses(t *testing.T) {
	testsuite.RequireIntegration(t, "a third-party program")
	used := findKernelUses(t)
	for version, listed := range missingInHeaders {
		t.Run(version, func(t *testing.T) {
			h := readHeaders(t, version)
			var assertions strings.Builder
			for _, name := range slices.Sorted(maps.Keys(used)) {
				u := used[name]
				file, isDefined := h.fileByName[normalize(u.headerName)]
				_, isListed := listed[name]
				switch {
				case !isDefined && !isListed:
					t.Errorf("%s uses %s, which the headers of Linux %s lack", u.position, name, version)
				case isDefined && isListed:
					t.Errorf("%s is listed as missing, but %s defines it", name, file)
				case isDefined && u.value != "":
					fmt.Fprintf(&assertions, "#include <%s>\n_Static_assert(%s == %s, %q);\n", file, name, u.value, u.position)
				}
			}
			for name := range listed {
				if _, isUsed := used[name]; !isUsed {
					t.Errorf("%s is listed as missing, but no code uses it", name)
				}
			}
			compile := exec.Command("gcc", "-fsyntax-only", "-I", h.dir, "-include", "sys/socket.h", "-x", "c", "-")
			compile.Stdin = strings.NewReader(assertions.String())
			if out, err := compile.CombinedOutput(); err != nil || assertions.Len() == 0 {
				t.Errorf("compare the values of Baton's own constants with the headers: %v\n%s", err, out)
			}
		})
	}
}

// kernelUse is a place where Baton uses a name of the kernel's interface.
type kernelUse struct {
	position   string
	headerName string
	value      string // set if Baton defines the constant itself
}

var constantName = regexp.MustCompile(`^[A-Z][A-Z0-9]*(_[A-Z0-9]+)+\b`)

// findKernelUses parses all code except tests, and returns the uses by name.
func findKernelUses(t *testing.T) map[string]kernelUse {
	used, files := map[string]kernelUse{}, token.NewFileSet()
	for _, dir := range []string{"cmd", "internal", "client"} {
		err := filepath.WalkDir(filepath.Join(repositoryRoot, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for node := range ast.Preorder(file) {
				if name, u := kernelUseIn(node); name != "" && !notKernelInterface.MatchString(name) {
					u.position = files.Position(node.Pos()).String()
					used[name] = u
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return used
}

// kernelUseIn returns the name that a syntax node uses, or "".
func kernelUseIn(node ast.Node) (string, kernelUse) {
	switch n := node.(type) {
	case *ast.ValueSpec: // nftMetaTimeNS = 30 // NFT_META_TIME_NS
		if name := constantName.FindString(n.Comment.Text()); name != "" && len(n.Values) == 1 {
			if number, ok := n.Values[0].(*ast.BasicLit); ok && number.Kind == token.INT {
				return name, kernelUse{headerName: name, value: number.Value}
			}
		}
	case *ast.CallExpr: // unix.Renameat2(…)
		if name := selectedName(n.Fun, "unix", "syscall"); name != "" {
			call := name
			for prefix, other := range systemCallOfWrapper {
				if strings.HasPrefix(name, prefix) {
					call = other
				}
			}
			return name + "()", kernelUse{headerName: "__NR_" + call}
		}
	case *ast.CompositeLit: // expr.Lookup{…}
		if name := selectedName(n.Type, "expr"); name != "" {
			return "expr." + name, kernelUse{headerName: "NFTA_" + name + "_UNSPEC"}
		}
	case *ast.SelectorExpr: // unix.SO_PEERCRED, expr.MetaKeyIIF
		if key, ok := strings.CutPrefix(selectedName(n, "expr"), "MetaKey"); ok && key != "" {
			return "NFT_META_" + key, kernelUse{headerName: "NFT_META_" + key}
		}
		if name := selectedName(n, "unix", "syscall", "nftables"); name == strings.ToUpper(name) {
			if call, ok := strings.CutPrefix(name, "SYS_"); ok {
				return name, kernelUse{headerName: "__NR_" + call}
			}
			return name, kernelUse{headerName: name}
		}
	}
	return "", kernelUse{}
}

// selectedName returns N if e is P.N for one of the packages P, and otherwise "".
func selectedName(e ast.Expr, packages ...string) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		if p, ok := s.X.(*ast.Ident); ok && slices.Contains(packages, p.Name) {
			return s.Sel.Name
		}
	}
	return ""
}

// normalize makes names comparable between Go and C, such as ClockGettime and clock_gettime.
func normalize(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

type headers struct {
	dir        string
	fileByName map[string]string // the header of each macro and enumerator, by normalized name
}

// definition matches a macro or an enumerator at the start of a line.
var definition = regexp.MustCompile(`(?m)^\s*(?:#\s*define\s+(\w+)|([A-Z]\w+)\s*(?:[,=]|/\*|$))`)

func readHeaders(t *testing.T, version string) headers {
	name := "kernel-headers-" + version
	h := headers{filepath.Join(repositoryRoot, ".cache", name, "x86_64-conda-linux-gnu/sysroot/usr/include"), map[string]string{}}
	if _, err := os.Stat(h.dir); err != nil {
		testsuite.SkipMissing(t, name, "needs %s, which scripts/setup.sh test-system unpacks", name)
	}
	err := fs.WalkDir(os.DirFS(h.dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && !slices.Contains([]string{".", "linux", "linux/netfilter", "asm", "asm-generic"}, path) {
			return fs.SkipDir
		}
		// Only unistd_64.h lists the system calls that the kernel has on this architecture.
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), "unistd") && entry.Name() != "unistd_64.h" {
			return err
		}
		text, err := os.ReadFile(filepath.Join(h.dir, path))
		for _, m := range definition.FindAllSubmatch(text, -1) {
			h.fileByName[normalize(string(m[1])+string(m[2]))] = path
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return h
}
