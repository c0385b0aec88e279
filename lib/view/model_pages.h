/* Assembles the cluster's state, which arrives in pages if it is large (CtlModelRequest in proto/ctl.proto). Pure. */
#pragma once

#include "proto/ctl.pb-c.h"

/* Appends a page to the pages before it. Takes page over. */
void model_pages_merge_paginated_reply(Gantry__CtlModel *all, Gantry__CtlModel *page);
