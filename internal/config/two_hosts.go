package config

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// twoHostRemedy names the three choices for a configuration file that lists only two nodes.
const twoHostRemedy = "choose one of three options (docs/start/two-hosts.md): (1) a witness on any third machine: - {name: w1, role: witness, address: …}; " +
	"(2) an external etcd: store.endpoints; (3) a witness on one of the two hosts: - {name: witness, role: witness, host: …}"

// DescribeTwoHostChoices lists the flags that give two data nodes a quorum, and the failures that
// each choice survives. standby is the node whose host should run the witness in the third choice.
func DescribeTwoHostChoices(standby cluster.NodeName, isService bool) string {
	terms := cluster.TerminologyFor(isService)
	return fmt.Sprintf(`Two hosts cannot distinguish a failed host from a broken link. Add one of these flags (docs/start/two-hosts.md):

  1. --witness w1=ADDRESS (recommended)
     A witness on any third machine. It needs neither root nor nftables.
     Survives a %[2]s crash, and the loss of any one of the three machines.
  2. --etcd URLS
     An etcd cluster that you already run on other machines.
     Survives a %[2]s crash, and the loss of either host. %[3]s while etcd has no quorum.
  3. --witness-on %[1]s
     No third machine: the host of %[1]s also runs the witness.
     Survives a %[2]s crash on either host, the loss of the other host, and planned maintenance of either host.
     %[3]s after the loss of the host of %[1]s, until you run: baton recover --lost %[1]s`,
		standby, terms.SelectMessage("server", "service"), terms.SelectMessage("Writes stop", "The service stops"))
}
