// Command chart packages the Helm chart for a release, as helm package does, without needing Helm installed.
//
//	SOURCE_DATE_EPOCH=SECONDS chart CHART-DIR VERSION OUTPUT-DIR
package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/chart/v2/util"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintf(os.Stderr, "chart: error: %v\n", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 3 {
		return errors.New("usage: chart CHART-DIR VERSION OUTPUT-DIR")
	}
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("read SOURCE_DATE_EPOCH: %w", err)
	}
	_, err = pack(args[0], args[1], args[2], time.Unix(seconds, 0))
	return err
}

// pack writes the chart in dir to out and returns the file's path. version is the output of git describe.
func pack(dir, version, out string, modified time.Time) (string, error) {
	chart, err := loader.LoadDir(dir)
	if err != nil {
		return "", fmt.Errorf("load %s: %w", dir, err)
	}
	chart.Metadata.AppVersion = version // the default image tag, as in isthmus install
	chart.Metadata.Version = chartVersion(version)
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
