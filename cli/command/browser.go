package command

import (
	"context"
	"os/exec"
	"runtime"
)

// browserCommand opens address in the desktop's default browser.
func browserCommand(ctx context.Context, address string) *exec.Cmd {
	switch runtime.GOOS {
	case "darwin":
		return exec.CommandContext(ctx, "open", address)
	case "windows":
		return exec.CommandContext(ctx, "rundll32", "url.dll,FileProtocolHandler", address)
	}
	return exec.CommandContext(ctx, "xdg-open", address)
}

// OpenBrowser asks the desktop to open an address that is printed already.
func (g *Globals) OpenBrowser(ctx context.Context, address string) {
	if err := browserCommand(ctx, address).Run(); err != nil {
		g.Printer.Progressf("cannot open a browser: %v; open the URL manually", err)
	}
}
