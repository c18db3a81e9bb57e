package hostrun

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func runJob(argv []string) int {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdin, os.Stdout, os.Stderr, &syscall.SysProcAttr{}
	j, err := startJob(cmd, func() error { return nil })
	if err != nil {
		return 125
	}
	code, _ := j.Wait()
	return code
}

// openTerminal returns the user's end of a terminal on which an interactive shell runs.
func openTerminal(t *testing.T) *os.File {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	must(t, err)
	user := os.NewFile(uintptr(fd), "terminal")
	must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	must(t, err)
	device, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer device.Close()
	self, err := os.Executable()
	must(t, err)
	// A test runner in the background may have inherited ignored signals.
	shell := exec.Command("env", "--default-signal", "bash", "--norc", "--noediting", "-i")
	shell.Env = []string{"PATH=" + os.Getenv("PATH"), "PS1=outer> ", "HISTFILE=", "RUN=" + self, roleEnv + "=job"}
	shell.Stdin, shell.Stdout, shell.Stderr, shell.SysProcAttr = device, device, device, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(t, shell.Start())
	t.Cleanup(func() {
		user.Close()
		_ = shell.Wait() // reports the hangup
	})
	return user
}

func TestJobControl(t *testing.T) {
	terminal := openTerminal(t)
	must(t, terminal.SetReadDeadline(time.Now().Add(time.Minute)))
	const ctrlC, ctrlZ = "\x03", "\x1a"
	var unread string
	for _, step := range [][2]string{
		{"", "outer> "},
		// Ctrl-Z stops the whole job, and fg gives the terminal back to the program.
		{`$RUN bash -c 'echo up$((1)); read a; echo got-$a; read a'` + "\n", "up1"},
		{ctrlZ, "Stopped"},
		{"fg\nx\n", "got-x"},
		{ctrlC, "outer> "},
		{"echo code-$?\n", "code-130"},
		// In a pipeline, the program gets the terminal when it reads from it.
		{`$RUN bash -c 'echo up$((2)); read a; echo got-$a' | cat` + "\n", "up2"},
		{"y\n", "got-y"},
		{"", "outer> "},
		// An interactive shell controls its own jobs. A script has the terminal again afterwards.
		{`sh -c '$RUN env PS1=in"ner> " bash --norc --noediting -i; read a; echo after-$a'` + "\n", "inner> "},
		{`sh -c 'echo up$((3)); exec sleep 100'` + "\n", "up3"},
		{ctrlC, "inner> "},
		{"exit\nz\n", "after-z"},
	} {
		_, err := terminal.WriteString(step[0])
		must(t, err)
		for buffer := make([]byte, 1024); !strings.Contains(unread, step[1]); {
			n, err := terminal.Read(buffer)
			if unread += string(buffer[:n]); err != nil {
				t.Fatalf("after typing %q: %v; got %q, want %q", step[0], err, unread, step[1])
			}
		}
		_, unread, _ = strings.Cut(unread, step[1])
	}
}
