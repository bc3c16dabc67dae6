package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// UpgradeInfo holds, by file name, the files in which mariadb-upgrade records the version of the
// system tables. mariadb-backup does not copy them. Without them, Debian's start script rebuilds
// the system tables of a recloned server in the background, and a power loss corrupts these tables.
type UpgradeInfo map[string]string

// upgradeInfoFiles lists both names of the mariadb-upgrade version file, which MariaDB 11 renamed.
var upgradeInfoFiles = []string{"mysql_upgrade_info", "mariadb_upgrade_info"}

const maxUpgradeInfoBytes = 256

// ReadUpgradeInfo reads the version files that mariadb-upgrade wrote to the data directory.
func (p Dir) ReadUpgradeInfo() (UpgradeInfo, error) {
	info := UpgradeInfo{}
	for _, name := range upgradeInfoFiles {
		f, err := os.OpenInRoot(string(p), name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the version of the system tables in %s: %w", p, err)
		}
		text, err := io.ReadAll(io.LimitReader(f, maxUpgradeInfoBytes))
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("read the version of the system tables in %s: %w", p, err)
		}
		info[name] = string(text)
	}
	return info, nil
}

// StageUpgradeInfo writes the donor's mariadb-upgrade version files into the copy of the donor's
// data.
func (p Dir) StageUpgradeInfo(info UpgradeInfo) error {
	staged, err := os.OpenRoot(p.StagedCopyPath())
	if err != nil {
		return fmt.Errorf("open the copied data directory: %w", err)
	}
	defer staged.Close()
	for _, name := range upgradeInfoFiles {
		if text, ok := info[name]; ok {
			if err := staged.WriteFile(name, []byte(text), 0o640); err != nil {
				return fmt.Errorf("write the version of the copy's system tables: %w", err)
			}
		}
	}
	return nil
}
