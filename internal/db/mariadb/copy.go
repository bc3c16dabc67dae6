package mariadb

import (
	"context"
	"io/fs"
	"os"
	"strings"
)

// backupEngines are the storage engines whose files mariadb-backup copies.
var backupEngines = []string{"ARCHIVE", "ARIA", "CSV", "INNODB", "MYISAM", "ROCKSDB"}

// FindCopyObstacles implements db.CopyInspector.
func (s *Server) FindCopyObstacles(ctx context.Context) ([]string, error) {
	layout, err := s.ReadFileLayout(ctx)
	if err != nil {
		return nil, err
	}
	// InnoDB keeps a link file for each table or partition with a DATA DIRECTORY.
	external, err := fs.Glob(os.DirFS(layout["datadir"]), "*/*.isl")
	if err != nil {
		return nil, err
	}
	for i, link := range external {
		external[i] = strings.TrimSuffix(link, ".isl")
	}
	return s.DescribeCopyObstacles(ctx, backupEngines, external)
}
