package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"syscall"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/xds/accesslog"
)

const (
	// logRoom is how many calls may wait for whoever takes the lines: some megabytes. What comes then is lost, and no call waits for it.
	logRoom = 4096
	// logBatch is how much is written at a time, in bytes.
	logBatch = 64 << 10
	// logRecords is how many records the control plane is told of at a time.
	logRecords = 256
	// lookAgain is how often a log's file is looked for, since who keeps logs short moves it away.
	lookAgain = 2 * time.Second
	// closeLate is how long the last lines may take.
	closeLate = 200 * time.Millisecond
)

// logWriter writes one access log, in a goroutine of its own, so that a slow one holds up no other.
type logWriter struct {
	*sideLog
	cfg      Config
	signals  *Signals
	lines    *lineCounts
	in       *Reader
	cancel   context.CancelFunc
	done     sync.WaitGroup
	problems rate.Sometimes

	// Owned by the goroutine.
	file   *os.File
	looked time.Time
	torn   bool // the file ends in the midst of a line
}

// open begins to write a log.
func (t *Pipeline) open(l *sideLog) *logWriter {
	ctx, cancel := context.WithCancel(context.Background())
	w := &logWriter{sideLog: l, cfg: t.cfg, signals: &t.signals, lines: &t.lines, in: t.Subscribe(logRoom), cancel: cancel, problems: rate.Sometimes{Interval: time.Minute}}
	w.done.Go(func() { w.write(ctx) })
	return w
}

// close writes what there is, and ends.
func (w *logWriter) close() {
	w.in.Close()
	w.cancel()
	w.done.Wait()
}

// write writes what comes until ctx ends, and then what is left of it.
func (w *logWriter) write(ctx context.Context) {
	defer func() {
		if w.file != nil {
			w.file.Close()
		}
	}()
	for ctx.Err() == nil {
		select {
		case e := <-w.in.C:
			w.batch(ctx, e)
		case <-ctx.Done():
		}
		w.missed(w.in.lost.Swap(0), errSlow)
	}
	for late := time.Now().Add(closeLate); ; {
		select {
		case e := <-w.in.C:
			if time.Now().Before(late) {
				w.batch(ctx, e)
			} else if w.sides[e.Reporter] && w.Wants(e) {
				w.missed(1, errSlow)
			}
		default:
			w.missed(w.in.lost.Swap(0), errSlow)
			return
		}
	}
}

// errSlow is why calls are missing that nobody has tried to write.
var errSlow = errors.New("the log reader is too slow")

// missed counts calls that the log does not have, and tells the control plane.
func (w *logWriter) missed(n uint64, why error) {
	if n > 0 {
		w.lines.lost.Add(n)
		w.signals.Unwritten(n, why.Error())
	}
}

// batch writes a call, and those that wait behind it.
func (w *logWriter) batch(ctx context.Context, e *accesslog.Entry) {
	var lines []byte
	var records []*logspb.LogRecord
	n := uint64(0)
	for more := true; more; {
		if w.sides[e.Reporter] && w.Wants(e) {
			if n++; w.File == "" {
				records = append(records, w.Record(e))
			} else {
				lines = w.Append(lines, e)
			}
		}
		if len(lines) >= logBatch || len(records) >= logRecords {
			break
		}
		select {
		case e = <-w.in.C:
		default:
			more = false
		}
	}
	var err error
	switch {
	case n == 0:
		return
	case w.File == "":
		err = w.tell(records)
	default:
		err = w.put(ctx, lines)
	}
	if err != nil {
		w.missed(n, err)
		w.problems.Do(func() { w.cfg.Log.Warn("cannot write the access log", "file", w.File, "lines", n, "err", err) })
		return
	}
	w.lines.written.Add(n)
}

// tell hands records to the control plane's queue, which is bounded.
func (w *logWriter) tell(records []*logspb.LogRecord) error {
	self := w.cfg.Party()
	data, err := proto.Marshal(&logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{{
		Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
			attribute("service.name", self.App), attribute("service.version", self.Version), attribute("service.instance.id", w.cfg.Instance),
			attribute("k8s.cluster.name", string(self.Cluster)), attribute("k8s.namespace.name", self.Namespace),
		}},
		ScopeLogs: []*logspb.ScopeLogs{{Scope: &commonpb.InstrumentationScope{Name: w.Name}, LogRecords: records}},
	}}})
	if err == nil {
		w.signals.AddLogs(data, len(records))
	}
	return err
}

// put appends lines to the file. Of a pipe that nobody reads it waits for the reader, until ctx ends.
func (w *logWriter) put(ctx context.Context, lines []byte) error {
	if err := w.reopen(); err != nil {
		return err
	}
	if w.torn {
		lines = append([]byte{'\n'}, lines...)
	}
	for {
		late := time.Second
		if ctx.Err() != nil {
			late = closeLate
		}
		_ = w.file.SetWriteDeadline(time.Now().Add(late)) // of a file on a disk there is none
		n, err := w.file.Write(lines)
		if n > 0 {
			w.torn = lines[n-1] != '\n'
		}
		if lines = lines[n:]; err == nil || !errors.Is(err, os.ErrDeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

// reopen opens the file, once more if another is in its place.
func (w *logWriter) reopen() error {
	if w.file != nil && time.Since(w.looked) < lookAgain {
		return nil
	}
	w.looked = time.Now()
	if w.file != nil {
		is, err := os.Stat(w.File)
		was, failed := w.file.Stat()
		if err == nil && failed == nil && os.SameFile(is, was) {
			return nil
		}
		w.file.Close()
		w.file = nil
	}
	file, err := openLog(w.File)
	w.file, w.torn = file, false
	return err
}

// openLog opens a file for lines. The proxy's output is the one that it has, but a pipe: that is opened anew, so that to wait for its reader
// has an end.
func openLog(path string) (*os.File, error) {
	if own := map[string]*os.File{"/dev/stdout": os.Stdout, "/dev/stderr": os.Stderr}[path]; own != nil {
		if info, err := own.Stat(); err == nil && info.Mode()&fs.ModeNamedPipe == 0 {
			fd, err := syscall.Dup(int(own.Fd()))
			if err != nil {
				return nil, fmt.Errorf("open the access log: %w", err)
			}
			return os.NewFile(uintptr(fd), path), nil
		}
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open the access log: %w", err)
	}
	return file, nil
}

func attribute(name, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: name, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
}
