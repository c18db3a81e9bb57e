package command

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/hint"
)

// File is the content of one input file.
type File struct {
	Name string // valid UTF-8; "-" is standard input
	Data []byte
}

// Files are the flags -f and -R, which select files as they do in kubectl.
type Files struct {
	Paths     []string
	Recursive bool
}

// AddFlags adds -f and -R to a command.
func (f *Files) AddFlags(c *cobra.Command) {
	c.Flags().StringArrayVarP(&f.Paths, "filename", "f", nil, "file, directory or glob pattern, - for stdin; repeatable")
	c.Flags().BoolVarP(&f.Recursive, "recursive", "R", false, "also read the subdirectories of a directory")
}

// timeoutPerMiB extends the default --timeout for large input. On Kubernetes, each object takes several API requests.
const timeoutPerMiB = 2 * time.Minute

// Parsing YAML leaves a hundred times its size in garbage, and little that lives, so the collector would run almost constantly.
// A ballast that is never written takes no memory itself, and lets the heap grow by its size before each collection.
const ballastPerByte, maxBallast = 32, 32 << 20

// Read reads the files of -f and then those of args, which is where a shell puts all but the first match of -f *.yaml.
// It reads a file once, however many paths lead to it, and fails if the files exceed limit bytes together.
// Unless --timeout is set, it extends the timeout in proportion to the input.
func (f *Files) Read(c *cobra.Command, g *Globals, args []string, limit int) ([]File, error) {
	var files []File
	seen, total := map[string]bool{}, 0
	for _, pattern := range slices.Concat(f.Paths, args) {
		names, err := f.list(g, pattern)
		if err != nil {
			return nil, hint.Code(err, "unreadable_file")
		}
		for _, name := range names {
			id := identity(name)
			if seen[id] {
				continue
			}
			seen[id] = true
			data, err := g.Read(name, int64(limit))
			if err != nil {
				return nil, err
			}
			if total += len(data); total > limit {
				return nil, tooLarge("the files together are", int64(limit))
			}
			files = append(files, File{Name: strings.ToValidUTF8(name, "\uFFFD"), Data: data})
		}
	}
	g.ballast = make([]byte, min(total, maxBallast/ballastPerByte)*ballastPerByte)
	g.Timeout = g.Patience(c, g.Timeout+time.Duration(total>>10)*timeoutPerMiB>>10)
	return files, nil
}

// identity returns the same string for all paths that lead to one file.
func identity(name string) string {
	if name == "-" {
		return name
	}
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	if absolute, err := filepath.Abs(name); err == nil {
		return absolute
	}
	return name
}

// list returns the files that one argument selects.
func (f *Files) list(g *Globals, pattern string) ([]string, error) {
	paths := matches(pattern)
	if len(paths) == 0 {
		if strings.HasPrefix(pattern, "http://") || strings.HasPrefix(pattern, "https://") {
			return nil, hint.Wrap(errors.New("URLs are not supported"), "pipe the file in: curl -fsSL URL | isthmus COMMAND -f -")
		}
		paths = []string{pattern} // reading it reports why it is missing
	}
	var names []string
	for _, path := range paths {
		if info, err := os.Stat(path); path == "-" || err != nil || !info.IsDir() {
			names = append(names, path)
			continue
		}
		found, err := f.walk(g, path)
		if err != nil {
			return nil, fmt.Errorf("read configuration: %w", err)
		}
		names = append(names, found...)
	}
	if len(names) == 0 {
		fix := "pass the path of a file, or add -R to read subdirectories"
		if f.Recursive {
			fix = "pass the path of a file"
		}
		return nil, hint.Wrap(fmt.Errorf("directory %s has no *.yaml, *.yml or *.json file", pattern), fix)
	}
	return names, nil
}

// matches returns the existing paths that pattern names. A path that exists is taken literally, whatever characters it has.
// Any other is a glob pattern, or a list of paths separated by commas.
func matches(pattern string) []string {
	if _, err := os.Lstat(pattern); pattern == "-" || err == nil {
		return []string{pattern}
	}
	paths, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	if i := slices.Index(paths, "-"); i >= 0 {
		paths[i] = "./-"
	}
	if parts := strings.Split(pattern, ","); len(paths) == 0 && len(parts) > 1 && len(matches(parts[0])) > 0 {
		for _, part := range parts {
			found := matches(part)
			if len(found) == 0 {
				found = []string{part}
			}
			paths = append(paths, found...)
		}
	}
	return paths
}

// walk returns the configuration files of a directory, sorted by name. Like kubectl, it follows links to files but not to directories.
func (f *Files) walk(g *Globals, dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		switch {
		case entry.IsDir() && f.Recursive:
			below, err := f.walk(g, path)
			if err != nil {
				return nil, err
			}
			names = append(names, below...)
		case entry.IsDir():
		case entry.Type()&fs.ModeSymlink != 0 && isDir(path):
			if f.Recursive {
				g.Printer.Progressf("skipped %q, a link to a directory; to read it, pass it with -f", path)
			}
		case slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(path)):
			names = append(names, path)
		}
	}
	return names, nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
