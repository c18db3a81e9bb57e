package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Outcomes of an apply.
const (
	created    = "created"
	configured = "configured"
	unchanged  = "unchanged"
)

// kindNamed is the kind a person means.
func kindNamed(name string) (string, error) {
	if kind, ok := config.KindNamed(name); ok {
		return kind.Name, nil
	}
	var names []string
	for _, kind := range config.Kinds() {
		names = append(names, kind.Name)
	}
	return "", hint.Wrapf(hint.Code(status.Errorf(codes.InvalidArgument, "unknown kind %q", name), "unknown_kind"),
		"supported kinds are %s and %s", strings.Join(names[:len(names)-1], ", "), names[len(names)-1])
}

// maxHistory is how many versions of an object are shown.
const maxHistory = 20

// objects serves adminrpc.Config.
type objects struct {
	adminrpc.UnimplementedConfigServer
	config Config
}

// Apply writes all documents or none, unless they need several transactions. It reads the objects that the documents name, and no others: its cost does not depend on
// what else there is.
func (s *objects) Apply(ctx context.Context, request *adminpb.ApplyRequest) (*adminpb.ApplyResponse, error) {
	var files []config.File
	for _, f := range request.GetFiles() {
		files = append(files, config.File{Name: f.GetName(), Data: f.GetYaml()})
	}
	read, findings := s.decode(files, request.GetDefaultNamespace())
	have, err := s.named(ctx, read)
	if err != nil {
		return nil, err
	}
	excuseStored(findings, have)
	findings = append(findings, analyze.Planned(s.config.State.Folded(), read)...)
	response := &adminpb.ApplyResponse{Findings: wireFindings(findings)}
	if config.HasError(findings) {
		return response, nil
	}
	changes, err := s.plan(request.GetExpect(), read, have, response)
	if err != nil {
		return response, err
	}
	response.Findings = append(response.Findings, wireFindings(s.drained(changed(read, have, changes)))...)
	if request.GetDryRun() {
		return response, nil
	}
	versions, err := s.commit(ctx, changes)
	if err != nil {
		return nil, err
	}
	for i, o := range response.Objects {
		if response.Outcomes[i] != unchanged {
			o.Version, versions = versions[0], versions[1:]
		}
	}
	response.Applied = true
	return response, nil
}

// excuseStored turns the errors about misspelt restrictions into warnings where the stored object has the same mistake.
func excuseStored(findings []mesh.Finding, have map[mesh.ObjectName]config.Stored) {
	lost := map[string][]*mesh.Finding{}
	for i, f := range findings {
		if f.Code == mesh.CodeLostRestriction {
			lost[f.Object] = append(lost[f.Object], &findings[i])
		}
	}
	for name, stored := range have {
		if found := lost[name.String()]; found != nil {
			_, before := config.Compile(stored.Object())
			for _, f := range found {
				if slices.ContainsFunc(before, func(old mesh.Finding) bool { return old.Message == f.Message }) {
					f.Level = mesh.LevelWarning
				}
			}
		}
	}
}

// named reads what the registry has of the objects.
func (s *objects) named(ctx context.Context, read []config.Object) (map[mesh.ObjectName]config.Stored, error) {
	var names []mesh.ObjectName
	for _, o := range read {
		names = append(names, o.ID())
	}
	have := map[mesh.ObjectName]config.Stored{}
	if len(names) == 0 {
		return have, nil
	}
	slices.SortFunc(names, func(a, b mesh.ObjectName) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	stored, err := s.config.Registry.Read(ctx, slices.Compact(names)...)
	if err != nil {
		return nil, err
	}
	for _, o := range stored {
		have[o.Name] = o
	}
	return have, nil
}

// plan decides what becomes of each object, notes it in the response and gives
// what is to be written.
func (s *objects) plan(expect map[string]int64, read []config.Object, have map[mesh.ObjectName]config.Stored, response *adminpb.ApplyResponse) ([]config.Change, error) {
	var changes []config.Change
	met := 0
	for _, o := range read {
		old, exists := have[o.ID()]
		change := config.Change{Name: o.ID(), JSON: o.JSON, Expect: config.AnyVersion}
		outcome := configured
		switch {
		case !exists:
			outcome = created
		case old.Is(o.JSON):
			outcome = unchanged
		}
		if o.ResourceVersion != "" && outcome != unchanged {
			if change.Expect = old.Version; exists && o.ResourceVersion != strconv.FormatInt(old.Version, 10) {
				return nil, outdated(o, old.Version)
			}
		}
		if want, ok := expect[o.ID().String()]; ok {
			met++
			if change.Expect = want; old.Version != want {
				return nil, conflict(&config.ConflictError{Object: o.ID(), Want: want, Have: old.Version})
			}
		}
		if outcome != unchanged {
			changes = append(changes, change)
		}
		response.Objects = append(response.Objects, &adminpb.Object{
			ApiVersion: o.APIVersion, Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Json: o.JSON, Version: old.Version,
		})
		response.Outcomes = append(response.Outcomes, outcome)
	}
	if met < len(expect) {
		return nil, hint.Code(status.Errorf(codes.InvalidArgument, "the request specifies a resource version for an object that is not in the input"), "usage")
	}
	return changes, nil
}

// outdated refuses a document that was made from another version than the stored one. A document of an object that is not stored
// is taken whatever version it names: it comes from another registry, or what it was made from is gone.
func outdated(o config.Object, have int64) error {
	err := status.Errorf(codes.Aborted, "%s is at version %d, but the document at %s:%d is based on version %.40q", o.ID(), have, o.File, o.Line, o.ResourceVersion)
	return hint.Wrap(hint.Code(err, "conflict"), "the object was modified; get it again and reapply your change, or remove metadata.resourceVersion to overwrite it")
}

// Get lists objects, or one.
func (s *objects) Get(ctx context.Context, request *adminpb.GetRequest) (*adminpb.GetResponse, error) {
	kind, err := kindNamed(request.GetKind())
	if err != nil {
		return nil, err
	}
	query := config.Query{Kind: kind, Namespace: namespaceOf(request.GetNamespace())}
	if request.GetAllNamespaces() {
		query.Namespace = ""
	}
	if request.GetAtUnixMs() != 0 {
		return s.remembered(request, query)
	}
	found, revision, err := s.config.Registry.List(ctx, query)
	if err != nil {
		return nil, err
	}
	response := &adminpb.GetResponse{Revision: revision}
	var asked *acceptances
	if request.GetAcceptance() {
		asked = s.config.askRules(ctx)
	}
	analyzer := analyze.New(s.config.State.Snapshot())
	for _, o := range found {
		if request.GetName() == "" || request.GetName() == o.Name.Name {
			response.Objects = append(response.Objects, wireObject(analyzer, o, asked))
		}
	}
	if request.GetName() != "" && len(response.Objects) == 0 {
		return nil, missing(mesh.ObjectName{Kind: kind, Namespace: namespaceOf(request.GetNamespace()), Name: request.GetName()})
	}
	return response, nil
}

// remembered lists objects as they were in force. Rules keep what they were made of; of what else there was the state has only what it meant.
func (s *objects) remembered(request *adminpb.GetRequest, query config.Query) (*adminpb.GetResponse, error) {
	m, err := s.config.moment(request)
	if err != nil {
		return nil, err
	}
	if query.Kind == config.KindWorkloadEntry { // which are no objects to the state
		return nil, unremembered(query.Kind)
	}
	wanted := func(name mesh.ObjectName) bool {
		return query.Matches(name) && (request.GetName() == "" || request.GetName() == name.Name)
	}
	response, analyzer := &adminpb.GetResponse{}, analyze.New(m.snapshot)
	for name, value := range m.snapshot.Objects.All() {
		if !wanted(name) {
			continue
		}
		o, ok := (*value).(*rule.Object)
		if !ok {
			return nil, unremembered(query.Kind)
		}
		response.Objects = append(response.Objects, wireObject(analyzer, config.Stored{Name: name, JSON: o.Source}, nil))
	}
	for name, findings := range m.snapshot.Findings.All() {
		if wanted(name) && m.snapshot.Objects.At(name) == nil && config.HasError(*findings) {
			response.Refused++
		}
	}
	if request.GetName() != "" && len(response.Objects) == 0 {
		err := status.Errorf(codes.NotFound, "%s was not in effect at %s", mesh.ObjectName{Kind: query.Kind, Namespace: query.Namespace, Name: request.GetName()}, m.at.UTC().Format(time.RFC3339))
		return nil, hint.Wrap(hint.Code(err, "not_found"), "check whether it was invalid at that time with isthmus analyze --at")
	}
	slices.SortFunc(response.Objects, func(a, b *adminpb.Object) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return response, nil
}

func unremembered(kind string) error {
	err := status.Errorf(codes.FailedPrecondition, "past versions of kind %s are not stored", kind)
	return hint.Wrap(hint.Code(err, "no_past"), "list the services at that time with isthmus service list --at, or use isthmus diff to list the objects that have changed since then")
}

// Watch sends the present objects and SYNCED, then every change.
func (s *objects) Watch(request *adminpb.WatchRequest, stream adminrpc.Config_WatchServer) error {
	kind, err := kindNamed(request.GetKind())
	if err != nil {
		return err
	}
	query := config.Query{Kind: kind, Namespace: namespaceOf(request.GetNamespace())}
	if request.GetAllNamespaces() {
		query.Namespace = ""
	}
	after := request.GetAfterRevision()
	if after == 0 {
		found, revision, err := s.config.Registry.List(stream.Context(), query)
		if err != nil {
			return err
		}
		analyzer := analyze.New(s.config.State.Snapshot())
		for _, o := range found {
			if err := stream.Send(&adminpb.WatchEvent{Type: adminpb.WatchEvent_PUT, Object: wireObject(analyzer, o, nil), Revision: revision}); err != nil {
				return err
			}
		}
		after = revision
	}
	if err := stream.Send(&adminpb.WatchEvent{Type: adminpb.WatchEvent_SYNCED, Revision: after}); err != nil {
		return err
	}
	err = s.config.Registry.Watch(stream.Context(), query, after, func(e config.Event) error {
		event := &adminpb.WatchEvent{Type: adminpb.WatchEvent_PUT, Object: wireObject(analyze.New(s.config.State.Snapshot()), e.Stored, nil), Revision: e.Version}
		if e.Deleted {
			event.Type = adminpb.WatchEvent_DELETE
		}
		return stream.Send(event)
	})
	if errors.Is(err, config.ErrCompacted) {
		return hint.Wrap(hint.Code(status.Error(codes.OutOfRange, err.Error()), "compacted"), "list the objects again and watch from the returned revision")
	}
	return err
}

// Delete removes one object.
func (s *objects) Delete(ctx context.Context, request *adminpb.DeleteRequest) (*adminpb.DeleteResponse, error) {
	kind, err := kindNamed(request.GetKind())
	if err != nil {
		return nil, err
	}
	name := mesh.ObjectName{Kind: kind, Namespace: namespaceOf(request.GetNamespace()), Name: request.GetName()}
	expect := config.AnyVersion
	if v := request.GetVersion(); v != 0 {
		expect = v
	}
	found := append(analyze.Planned(s.config.State.Folded(), nil, name), s.drained(nil, name)...)
	if err := s.config.Registry.Delete(ctx, name, expect); errors.Is(err, config.ErrNotFound) {
		return nil, missing(name)
	} else if err != nil {
		return nil, conflict(err)
	}
	return &adminpb.DeleteResponse{Findings: wireFindings(found)}, nil
}

// Analyze gives what is wrong with the configuration that there is, and with what came along with the exports of others; and which calls
// do not go where it says.
func (s *objects) Analyze(_ context.Context, r *adminpb.AnalyzeRequest) (*adminpb.AnalyzeResponse, error) {
	m, err := s.config.moment(r)
	if err != nil {
		return nil, err
	}
	found := analyze.All(m.snapshot)
	if m.then == nil {
		found = append(found, s.config.misled()...)
	}
	return &adminpb.AnalyzeResponse{Findings: wireFindings(found)}, nil
}

func namespaceOf(namespace string) string {
	if namespace == "" {
		return "default"
	}
	return namespace
}

func missing(name mesh.ObjectName) error {
	return hint.Wrapf(hint.Code(status.Errorf(codes.NotFound, "%s does not exist", name), "not_found"),
		"list the existing objects with isthmus get %s -A", strings.ToLower(name.Kind))
}

// conflict gives a refused compare-and-swap its kind; other errors pass.
func conflict(err error) error {
	refused, ok := errors.AsType[*config.ConflictError](err)
	if !ok {
		return err
	}
	return hint.Wrap(hint.Code(status.Error(codes.Aborted, refused.Error()), "conflict"), "the object was modified; get it again and reapply your change")
}

// History gives the versions of one object that are still kept.
func (s *objects) History(ctx context.Context, request *adminpb.HistoryRequest) (*adminpb.HistoryResponse, error) {
	kind, err := kindNamed(request.GetKind())
	if err != nil {
		return nil, err
	}
	name := mesh.ObjectName{Kind: kind, Namespace: namespaceOf(request.GetNamespace()), Name: request.GetName()}
	versions, err := s.config.Registry.History(ctx, name, maxHistory)
	if errors.Is(err, config.ErrNotFound) {
		return nil, missing(name)
	} else if err != nil {
		return nil, err
	}
	response := &adminpb.HistoryResponse{}
	for _, v := range versions {
		response.Objects = append(response.Objects, &adminpb.Object{Kind: kind, Namespace: name.Namespace, Name: name.Name, Json: v.JSON, Version: v.Version})
	}
	return response, nil
}

// wireObject adds what is known of an object to what is stored; asked is what other clusters made of it, nil where nobody
// wants to know.
func wireObject(analyzer *analyze.Analyzer, o config.Stored, asked *acceptances) *adminpb.Object {
	out := &adminpb.Object{Kind: o.Name.Kind, Namespace: o.Name.Namespace, Name: o.Name.Name, Json: o.JSON, Version: o.Version}
	var head struct {
		APIVersion string `json:"apiVersion"`
	}
	if json.Unmarshal(o.JSON, &head) == nil {
		out.ApiVersion = head.APIVersion
	}
	if len(o.JSON) > 0 {
		out.Status = statusOf(analyzer, o.Name, asked)
	}
	return out
}

func wireFindings(findings []mesh.Finding) []*adminpb.Finding {
	var out []*adminpb.Finding
	for _, f := range findings {
		out = append(out, &adminpb.Finding{Code: f.Code, Level: string(f.Level), Object: f.Object, Path: f.Path, File: f.File, Line: int32(f.Line), Message: f.Message, Fix: f.Fix})
	}
	return out
}
