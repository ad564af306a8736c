"""Ask the fork server to run a module, forward signals to it, and exit with its status.

The command line is ``python -IS warm_client.py SOCKET -m MODULE …``. If the server declines, the real Python runs it.
"""

import ctypes
import json
import os
import signal
import socket
import sys
from contextlib import suppress
from pathlib import Path

PR_SET_PDEATHSIG = 1
"""The prctl(2) option that sets the signal which a process receives when its parent dies."""


def started(server: socket.socket, address: str, words: list[str]) -> bool:
    """Send the arguments, folder, environment and standard streams to the server; return whether it accepts."""
    try:
        server.connect(address)
        socket.send_fds(server, [json.dumps([words, str(Path.cwd()), dict(os.environ)]).encode()], [0, 1, 2])
        return bool(server.recv(1))
    except OSError:  # the server has ended
        return False


def wait(server: socket.socket) -> int:
    """Forward signals until the program exits, and return its exit status (negative if a signal ended it)."""

    def pass_on(number: int, _frame: object) -> None:
        with suppress(OSError):  # it has just ended
            server.send(bytes([number]))

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, pass_on)
    with suppress(ConnectionResetError):  # a signal arrived too late; the status can still be read
        return int(server.recv(8) or -signal.SIGKILL)
    return int(server.recv(8) or -signal.SIGKILL)


def main() -> None:
    """Run the module through the fork server, or in a new Python if the server declines."""
    _, address, *words = sys.argv
    if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # no traceback while the server is still loading
    if "DVC_STAGE" in os.environ and words[1].startswith("stages."):  # as the stage itself would ask
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
        if not started(server, address, words[1:]):
            os.execv(sys.executable, [sys.executable, *words])
        status = wait(server)
    if status < 0:
        if -status != signal.SIGKILL:
            signal.signal(-status, signal.SIG_DFL)
        os.kill(os.getpid(), -status)
    sys.exit(status)


if __name__ == "__main__":
    main()
