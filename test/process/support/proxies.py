# SPDX-License-Identifier: Apache-2.0
"""Runs proxies in front of nodes, with the configurations in packaging/proxy."""
import contextlib
import itertools

from cluster import ROOT, Http, Process, clean_environment, free_port
from programs import needs
from support.primary import agreed_primary
from waiting import eventually

CONFIGS = ROOT / "packaging" / "proxy"
serials = itertools.count()


def start_proxy(stack, folder, words, variables={}):
    log = folder / f"proxy-{next(serials)}.log"
    process = Process(words, log, clean_environment(variables), folder)
    stack.callback(lambda: print(log.read_text()))
    stack.callback(process.wait, 10)
    stack.callback(process.popen.kill)


class Haproxy:
    def __init__(self, stack, folder, nodes, **variables):
        self.resp, self.http, self.stats, self.nodes = free_port(), free_port(), free_port(), nodes
        extra = folder / f"stats-{self.stats}.cfg"
        extra.write_text(f"global\n maxconn 100\nlisten stats\n mode http\n bind 127.0.0.1:{self.stats}\n"
                         " stats uri /\n")
        variables.update(zip(("NODE_A", "NODE_B", "NODE_C"), itertools.cycle(node.id for node in nodes)),
                         PROXY_RESP=f"127.0.0.1:{self.resp}", PROXY_HTTP=f"127.0.0.1:{self.http}")
        self.words, self.variables = [needs("/usr/sbin/haproxy"), "-db", "-f", CONFIGS / "haproxy.cfg"], variables
        start_proxy(stack, folder, [*self.words, "-f", extra], variables)

    def wait_checked(self):
        """Until the health checks reflect the running nodes."""
        primary = agreed_primary([node for node in self.nodes if node.alive])

        def check():
            with contextlib.closing(Http("127.0.0.1", self.stats, 10, None)) as http:
                rows = [line.split(",") for line in http.get("/;csv").body.decode().splitlines() if line]
            status = {(row[0], row[1]): row[17] for row in rows}
            for name, node in zip("abc", itertools.cycle(self.nodes)):
                assert status["resp", name] == ("UP" if node is primary else "DOWN"), status
                assert status["http", name] == ("UP" if node.alive else "DOWN"), status
                is_strict = node.alive and node.http.get("/readyz/strict").status == 200
                assert status["strict", name] == ("UP" if is_strict else "DOWN"), status
                assert status["primary", name] == ("UP" if is_strict and node is primary else "DOWN"), status
            return True
        eventually(check, 10, "HAProxy has checked the nodes")
