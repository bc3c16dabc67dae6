package dbtest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// templateCache contains one template data directory per flavor, which test servers copy. Each is
// created at most once per test binary, and is reused by other binaries if the user has a cache
// directory.
type templateCache struct {
	mu   sync.Mutex
	dirs map[string]string
}

func (all *templateCache) dirFor(flavor, mysqld, version string) (string, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if dir, ok := all.dirs[mysqld]; ok {
		return dir, nil
	}
	dir, err := makeTemplate(specFor(flavor, version), mysqld, version)
	if err == nil {
		all.dirs[mysqld] = dir
	}
	return dir, err
}

var dataDirTemplates = templateCache{dirs: map[string]string{}}

func makeTemplate(k flavorSpec, mysqld, version string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}

	// The version output starts with the path of the binary, which must not affect the cache key.
	_, number, _ := strings.Cut(version, "Ver ")
	key := sha256.Sum256(fmt.Appendf(nil, "%s %s%d", number, k.settings, os.Getuid()))
	dir := filepath.Join(cache, "baton-dbtest", fmt.Sprintf("%x", key[:8]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", fmt.Errorf("create the template cache directory: %w", err)
	}
	fresh, err := os.MkdirTemp(filepath.Dir(dir), "making-")
	if err != nil {
		return "", fmt.Errorf("create a temporary template directory: %w", err)
	}
	defer os.RemoveAll(fresh)
	if err := k.initDataDir(mysqld, fresh); err != nil {
		return "", err
	}

	// Several test binaries can get here concurrently. The first rename wins, which is safe because
	// all templates are equivalent.
	if err := os.Rename(fresh, dir); err != nil && !errors.Is(err, fs.ErrExist) {
		if _, statErr := os.Stat(dir); statErr != nil {
			return "", fmt.Errorf("move the template into the cache: %w", err)
		}
	}

	return dir, nil
}
