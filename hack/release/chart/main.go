// Command chart packages the Helm chart for a release, as helm package does, without needing Helm installed.
//
//	SOURCE_DATE_EPOCH=SECONDS chart [--registry R] [--tag T] REPOSITORY VERSION OUTPUT-DIR
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/chart/v2/util"

	"isthmus.dev/isthmus/deploy/installation"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintf(os.Stderr, "chart: error: %v\n", err)
		os.Exit(1)
	}
}

func run() error {
	var r release
	flag.StringVar(&r.registry, "registry", "", "the default of image.registry")
	flag.StringVar(&r.tag, "tag", "", "the default of image.tag, if it differs from VERSION")
	flag.Parse()
	if flag.NArg() != 3 {
		return errors.New("usage: chart [--registry R] [--tag T] REPOSITORY VERSION OUTPUT-DIR")
	}
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("read SOURCE_DATE_EPOCH: %w", err)
	}
	r.version = flag.Arg(1)
	file, err := pack(flag.Arg(0), r, flag.Arg(2), time.Unix(seconds, 0))
	if err == nil {
		fmt.Println(file)
	}
	return err
}

// release names a build and its images. version is the output of git describe.
type release struct{ version, registry, tag string }

// pack writes the repository's chart to out and returns the file's path.
func pack(repository string, r release, out string, modified time.Time) (string, error) {
	dir := filepath.Join(repository, "deploy", "chart")
	chart, err := loader.LoadDir(dir)
	if err != nil {
		return "", fmt.Errorf("load %s: %w", dir, err)
	}
	for _, name := range []string{"LICENSE", "NOTICE"} {
		text, err := os.ReadFile(filepath.Join(repository, name))
		if err != nil {
			return "", err
		}
		chart.Files = append(chart.Files, &common.File{Name: name, Data: text})
	}
	chart.Metadata.AppVersion = r.version
	chart.Metadata.Version = chartVersion(r.version)
	chart.Metadata.Annotations = map[string]string{
		installation.RegistryAnnotation: r.registry, installation.TagAnnotation: cmp.Or(r.tag, r.version),
	}
	chart.StampModTimes(modified)
	return util.Save(chart, out)
}

var tagged = regexp.MustCompile(`^v?(\d+\.\d+\.\d+(-.+)?)$`)

// chartVersion turns the output of git describe into the semantic version that Helm requires.
func chartVersion(version string) string {
	if match := tagged.FindStringSubmatch(version); match != nil {
		return match[1]
	}
	return "0.0.0-g" + version // without the g, a hash such as 01234567 is an invalid number
}
