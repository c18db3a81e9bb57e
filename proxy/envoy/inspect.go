package envoy

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/profile"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// answerLate is how long Envoy may take for a page. The control plane waits a little longer, and so hears why.
	answerLate = 8 * time.Second
	// MaxPage bounds a page of Envoy's, in bytes: the configuration of some 6,000 services.
	MaxPage = 64 << 20
	// partSize is how large the parts of an answer are, in bytes.
	partSize = 64 << 10
)

// inspected are the pages that a control plane may ask for. The masks leave a kind of dump whole, and all others out.
var inspected = map[workloadpb.Subject]string{
	workloadpb.Subject_SUBJECT_ALL:       "/config_dump?include_eds",
	workloadpb.Subject_SUBJECT_BOOTSTRAP: "/config_dump?mask=bootstrap,last_updated",
	workloadpb.Subject_SUBJECT_CLUSTERS:  "/config_dump?mask=version_info,static_clusters,dynamic_active_clusters,dynamic_warming_clusters",
	workloadpb.Subject_SUBJECT_LISTENERS: "/config_dump?mask=version_info,static_listeners,dynamic_listeners",
	workloadpb.Subject_SUBJECT_ROUTES:    "/config_dump?mask=static_route_configs,dynamic_route_configs",
	workloadpb.Subject_SUBJECT_ENDPOINTS: "/config_dump?include_eds&mask=static_endpoint_configs,dynamic_endpoint_configs",
	workloadpb.Subject_SUBJECT_SECRETS:   "/config_dump?mask=static_secrets,dynamic_active_secrets,dynamic_warming_secrets",
	workloadpb.Subject_SUBJECT_HOSTS:     "/clusters?format=json",
	workloadpb.Subject_SUBJECT_STATS:     "/stats",
	workloadpb.Subject_SUBJECT_SERVER:    "/server_info",
}

// nothingOfThatKind is what Envoy says, instead of a dump, when it has never had a thing of the kind in the mask.
const nothingOfThatKind = "could not be successfully applied to any configs"

// Inspector serves the control plane's requests for Envoy's configuration, statistics and log levels.
type Inspector struct {
	Admin  *Admin
	Levels *loglevel.Levels // of the agent's own loggers; nil if they are fixed
	// Received returns the series of the calls that the proxy has received.
	Received func() []traffic.Recent
}

// Serve answers the questions of one stream, one after the other, until it ends.
func (e Inspector) Serve(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := workloadrpc.NewInspectionClient(conn).Inspect(ctx)
	if err != nil {
		return err
	}
	for {
		question, err := stream.Recv()
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, answerLate)
		err = e.answer(limited, question, stream.Send)
		cancel()
		if err != nil {
			return err
		}
	}
}

// answer sends the answer to one question in parts. Its error is one of send; every other one is the answer.
func (e Inspector) answer(ctx context.Context, question *workloadpb.Question, send func(*workloadpb.Answer) error) error {
	parts := bufio.NewWriterSize(writer(func(p []byte) error {
		return send(&workloadpb.Answer{Id: question.GetId(), Part: p})
	}), partSize)
	zipped, err := gzip.NewWriterLevel(parts, gzip.BestSpeed)
	if err == nil {
		err = e.page(ctx, question, &keyless{to: zipped})
	}
	if err == nil {
		err = errors.Join(zipped.Close(), parts.Flush())
	}
	last := &workloadpb.Answer{Id: question.GetId(), Last: true}
	if err != nil {
		var s silence
		last.Error, last.Silent = err.Error(), errors.As(err, &s)
	}
	return send(last)
}

// silence is the error of an Envoy that gives no answer, or not all of it.
type silence struct{ cause error }

func (s silence) Error() string {
	if errors.Is(s.cause, context.DeadlineExceeded) {
		return fmt.Sprintf("envoy is not responding: timed out after %v", answerLate)
	}
	cause := s.cause
	var asking *url.Error
	if errors.As(cause, &asking) {
		cause = asking.Err // without the page
	}
	return "envoy is not responding: " + cause.Error()
}

func (s silence) Unwrap() error { return s.cause }

// from is a reader whose errors are silence.
type from struct{ io.Reader }

func (f from) Read(p []byte) (int, error) {
	n, err := f.Reader.Read(p)
	if err != nil && err != io.EOF {
		err = silence{err}
	}
	return n, err
}

// writer is a function as an io.Writer that writes all or fails.
type writer func([]byte) error

func (w writer) Write(p []byte) (int, error) {
	if err := w(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// page writes the page of Envoy's that a question is about.
func (e Inspector) page(ctx context.Context, question *workloadpb.Question, to io.Writer) error {
	if name := question.GetProfile(); name != "" {
		return profile.Write(ctx, to, name, question.GetProfileSeconds())
	}
	if question.GetSubject() == workloadpb.Subject_SUBJECT_CLIENTS && e.Received != nil {
		return json.NewEncoder(to).Encode(e.Received())
	}
	method, page := http.MethodGet, inspected[question.GetSubject()]
	if question.GetSubject() == workloadpb.Subject_SUBJECT_LOGGERS {
		own, others := ownLevels(question.GetLevels())
		if err := e.setLevels(ctx, others); err != nil {
			return err
		}
		if err := e.setOwn(own); err != nil {
			return err
		}
		method, page = http.MethodPost, "/logging"
	}
	if page == "" {
		return fmt.Errorf("this proxy is from an older release and cannot show this information (request type %d); restart it to upgrade it", question.GetSubject())
	}
	resp, err := e.Admin.Do(ctx, method, page)
	if err != nil {
		return silence{err}
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return notWell(resp, to)
	}
	switch n, err := io.Copy(to, io.LimitReader(from{resp.Body}, MaxPage+1)); {
	case err != nil:
		return err
	case n > MaxPage:
		return fmt.Errorf("envoy's response exceeds %d MiB; request one type of configuration at a time", MaxPage>>20)
	}
	if question.GetSubject() == workloadpb.Subject_SUBJECT_LOGGERS {
		return e.listOwn(to)
	}
	return nil
}

// notWell writes an empty dump where Envoy has nothing of a kind, and takes every other answer but 200 for a refusal.
func notWell(resp *http.Response, to io.Writer) error {
	why, err := io.ReadAll(io.LimitReader(from{resp.Body}, 1<<10))
	if err != nil {
		return err
	}
	if bytes.Contains(why, []byte(nothingOfThatKind)) {
		_, err := io.WriteString(to, `{"configs":[]}`)
		return err
	}
	return refusal(resp.StatusCode, string(why))
}

// refusal is the error of an answer of Envoy's that is none; the first line says why, the others how its pages are used.
func refusal(status int, body string) error {
	why, _, _ := strings.Cut(strings.TrimSpace(body), "\n")
	return fmt.Errorf("envoy returned HTTP %d: %s", status, why)
}

// loggerWord is what names of loggers and levels are made of.
var loggerWord = regexp.MustCompile(`^[A-Za-z0-9_]{1,64}$`)

// setLevels sets the levels of Envoy's loggers; "" is every logger. Envoy sets all the named ones or none.
func (e Inspector) setLevels(ctx context.Context, levels map[string]string) error {
	var named []string
	for _, logger := range slices.Sorted(maps.Keys(levels)) {
		if level := levels[logger]; logger != "" && !loggerWord.MatchString(logger) || !loggerWord.MatchString(level) {
			return fmt.Errorf("invalid logger or log level %.80q", logger+":"+level)
		}
		if logger != "" {
			named = append(named, logger+":"+levels[logger])
		}
	}
	var pages []string
	if len(named) > 0 {
		pages = append(pages, "/logging?paths="+strings.Join(named, ","))
	}
	if every := levels[""]; every != "" {
		// After the named ones, too: where Envoy does not know one, nothing has been set.
		pages = append(pages, "/logging?level="+every)
		pages = append(pages, pages[:len(pages)-1]...)
	}
	for _, page := range pages {
		if err := e.set(ctx, page); err != nil {
			return err
		}
	}
	return nil
}

func (e Inspector) set(ctx context.Context, page string) error {
	resp, err := e.Admin.Do(ctx, http.MethodPost, page)
	if err != nil {
		return silence{err}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(from{resp.Body}, MaxPage))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = refusal(resp.StatusCode, string(body))
	}
	return err
}
