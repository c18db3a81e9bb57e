package dashboard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/dashboard"
	"isthmus.dev/isthmus/dashboard/auth"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
)

// serveFlags are the flags of `isthmus dashboard serve`.
type serveFlags struct {
	listen, external, secretFile, caFile string
	kubernetes, allowTap, allowWrites    bool
	grants, userGrants                   []string
	session                              time.Duration
	oidc                                 auth.OIDC
}

func serveCommand(g *command.Globals) *cobra.Command {
	var f serveFlags
	c := &cobra.Command{
		Use:   "serve",
		Short: "Serve the dashboard to a team",
		Long: `Serves the dashboard to users who sign in by OIDC or with a Kubernetes token.
Each user sees only the namespaces that RBAC, --grant or --grant-user allows. Sign-ins, writes and taps are logged to stderr.

The Helm value dashboard.enabled runs this command with --kubernetes. On a plain machine,
isthmus-dashboard.service runs it with a read-only --credential. It serves plain HTTP, so put a gateway in front.`,
		Example: "  isthmus --credential dashboard.credential dashboard serve --external-url https://mesh.example.com \\\n" +
			"    --oidc-issuer https://login.example.com --oidc-client-id mesh --grant view:team-a=shop",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return f.run(c.Context(), g, slog.New(slog.NewJSONHandler(c.ErrOrStderr(), nil)))
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.listen, "listen", "127.0.0.1:8080", "address to listen on")
	flags.StringVar(&f.external, "external-url", "", "URL that users open, such as https://mesh.example.com")
	flags.BoolVar(&f.kubernetes, "kubernetes", false, "run in a pod: accept Kubernetes tokens, and check permissions by RBAC")
	flags.StringArrayVar(&f.grants, "grant", nil,
		"permission of an OIDC group, as view|write|tap:GROUP=NAMESPACE,...; * means all (repeatable)")
	flags.StringArrayVar(&f.userGrants, "grant-user", nil,
		"like --grant, for one OIDC user, such as view:ann@example.com=shop; an email address must be verified (repeatable)")
	flags.BoolVar(&f.allowWrites, "allow-writes", false, "let users with the write permission change routes; requires --kubernetes")
	flags.BoolVar(&f.allowTap, "allow-tap", false, "let users with the tap permission watch live requests")
	flags.DurationVar(&f.session, "session-duration", auth.DefaultSession, "how long a sign-in lasts")
	flags.StringVar(&f.oidc.Issuer, "oidc-issuer", "", "issuer URL of the OIDC provider")
	flags.StringVar(&f.oidc.ClientID, "oidc-client-id", "", "client ID of the dashboard")
	flags.StringVar(&f.secretFile, "oidc-client-secret-file", "",
		"file containing the client secret, read at each sign-in; omit it for a public client")
	flags.StringVar(&f.caFile, "oidc-ca-file", "", "PEM file with the CA of the OIDC provider, if the system does not trust it")
	flags.StringSliceVar(&f.oidc.Scopes, "oidc-scopes", []string{"email", "profile"}, "scopes to request in addition to openid")
	flags.StringVar(&f.oidc.UsernameClaim, "oidc-username-claim", "email", "claim of the ID token or userinfo that names the user")
	flags.StringVar(&f.oidc.GroupsClaim, "oidc-groups-claim", "groups", "claim of the ID token or userinfo that lists the user's groups")
	flags.StringVar(&f.oidc.Prefix, "oidc-prefix", "oidc:", "prefix of OIDC users and groups in RBAC and the audit log")
	return c
}

func (f *serveFlags) run(ctx context.Context, g *command.Globals, log *slog.Logger) error {
	config, err := f.config(g, log)
	if err != nil {
		return err
	}
	if f.kubernetes {
		g.Kubernetes.Current = true // without a kubeconfig, that is the pod's ServiceAccount
	}
	conn, err := connectPatiently(ctx, g, log)
	if conn == nil {
		return err
	}
	defer conn.Close()
	if !f.kubernetes {
		if err := requireReadOnly(ctx, conn); err != nil {
			return err
		}
	}
	listener, err := net.Listen("tcp", f.listen)
	if err != nil {
		return hint.Wrap(fmt.Errorf("serve the dashboard: %w", err), "choose another --listen address")
	}
	config.Admin, config.Metrics = conn, g
	server := dashboard.New(config)
	log.Info("serving the dashboard", "address", listener.Addr().String())
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the dashboard: %w", err)
	}
	return nil
}

// config checks the flags.
func (f *serveFlags) config(g *command.Globals, log *slog.Logger) (c dashboard.Config, err error) {
	switch {
	case !f.kubernetes && f.oidc.Issuer == "":
		return c, hint.Wrap(exit.Usagef("users have no way to sign in"), "set --oidc-issuer, or run in a pod with --kubernetes")
	case !f.kubernetes && g.CredentialFile() == "":
		return c, hint.Wrap(exit.Usagef("a shared dashboard needs a read-only --credential"), createCredential)
	case !f.kubernetes && f.allowWrites:
		return c, exit.Usagef("--allow-writes requires --kubernetes, because a read-only credential cannot change routes")
	case f.oidc.Issuer == "" && len(f.grants) > 0:
		return c, exit.Usagef("--grant applies to OIDC groups, so it requires --oidc-issuer")
	case f.oidc.Issuer == "" && len(f.userGrants) > 0:
		return c, exit.Usagef("--grant-user applies to OIDC users, so it requires --oidc-issuer")
	case f.session < time.Minute:
		return c, exit.Usagef("--session-duration is %s; the minimum is 1m", f.session)
	}
	c = dashboard.Config{AllowTap: f.allowTap, AllowWrites: f.allowWrites, Log: log}
	users := auth.Config{Session: f.session, Log: log}
	if f.external != "" {
		if c.Outside, err = auth.ParseOutside(f.external); err != nil {
			return c, exit.Usagef("--external-url: %v", err)
		}
		users.ExternalURL = c.Outside.String()
	}
	for _, text := range f.grants {
		grant, err := auth.ParseGrant(text)
		if err != nil {
			return c, exit.Usagef("--grant: %v", err)
		}
		users.Grants = append(users.Grants, grant)
	}
	for _, text := range f.userGrants {
		grant, err := auth.ParseGrant(text)
		if err != nil {
			return c, exit.Usagef("--grant-user: %v", err)
		}
		grant.ForUser = true
		users.Grants = append(users.Grants, grant)
	}
	if f.oidc.Issuer != "" {
		if users.OIDC, err = f.provider(g, log); err != nil {
			return c, err
		}
	}
	if f.kubernetes {
		if users.Kubernetes, err = auth.InCluster(g.Env); err != nil {
			return c, hint.Wrap(fmt.Errorf("find the API server: %w", err), "--kubernetes works only inside a Kubernetes pod")
		}
	}
	c.Users = auth.New(users)
	return c, nil
}

func (f *serveFlags) provider(g *command.Globals, log *slog.Logger) (*auth.OIDC, error) {
	issuer, err := url.Parse(f.oidc.Issuer)
	if err != nil || issuer.Scheme != "https" && (issuer.Scheme != "http" || !httpserver.IsLoopback(issuer.Host)) {
		return nil, exit.Usagef("--oidc-issuer %q must be an https URL", f.oidc.Issuer)
	}
	if f.oidc.ClientID == "" || f.external == "" {
		return nil, exit.Usagef("--oidc-issuer requires --oidc-client-id and --external-url")
	}
	if f.secretFile != "" {
		if f.oidc.ClientSecret, err = clientSecret(g, f.secretFile, log); err != nil {
			return nil, err
		}
	}
	if f.oidc.Client, err = auth.HTTPClient(f.caFile); err != nil {
		return nil, exit.Usagef("--oidc-ca-file: %v", err)
	}
	return &f.oidc, nil
}

// clientSecret returns a function that reads the secret's file again, so that replacing it needs no restart.
func clientSecret(g *command.Globals, file string, log *slog.Logger) (func() string, error) {
	const what = "OIDC client secret"
	first, err := g.ReadToken(what, file)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(file)
	rereadable := file != "-" && err == nil && info.Mode().IsRegular() // not a pipe
	return func() string {
		if !rereadable {
			return first
		}
		current, err := g.ReadToken(what, file)
		if err != nil {
			log.Warn("using the OIDC client secret that was read at startup", "err", err)
			return first
		}
		return current
	}, nil
}

// connectPatiently waits for a control plane that starts together with the dashboard. It returns nil, nil if ctx ends.
func connectPatiently(ctx context.Context, g *command.Globals, log *slog.Logger) (*grpc.ClientConn, error) {
	for {
		conn, err := g.Connect(ctx)
		if hint.CodeOf(err) != exit.CodeUnreachable {
			return conn, err
		}
		log.Info("waiting for the control plane", "err", err)
		select {
		case <-ctx.Done():
			return nil, nil
		case <-time.After(2 * time.Second):
		}
	}
}

const createCredential = "create one: sudo isthmus admin credential create dashboard --read-only --out FILE"

// requireReadOnly rejects a credential that may write. It applies an empty list of files, which changes nothing.
func requireReadOnly(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := adminrpc.NewConfigClient(conn).Apply(ctx, &adminpb.ApplyRequest{})
	switch status.Code(err) {
	case codes.PermissionDenied:
		return nil
	case codes.Unavailable, codes.DeadlineExceeded, codes.Unauthenticated, codes.Canceled:
		return fmt.Errorf("check the credential: %w", err)
	}
	return hint.Wrap(exit.Usagef("the credential is not read-only, and a shared dashboard must not hold an admin credential"),
		createCredential)
}
