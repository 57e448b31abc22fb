#ifndef IPSEC_MB_LINKED_H
#define IPSEC_MB_LINKED_H

#include <intel-ipsec-mb.h>

// alloc_mb_mgr, free_mb_mgr and init_mb_mgr_auto for a manager that has the two packet suites only.
IMB_MGR *packet_manager_alloc(uint64_t flags);
void packet_manager_free(IMB_MGR *manager);
void packet_manager_init(IMB_MGR *manager, IMB_ARCH *chosen);

#endif
