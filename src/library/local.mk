noinst_LIBRARIES += liblibrary.a
liblibrary_a_SOURCES =
liblibrary_a_SOURCES += %D%/engine.c %D%/engine.h
liblibrary_a_SOURCES += %D%/fetch.c %D%/fetch.h
liblibrary_a_SOURCES += %D%/file.c %D%/file.h
liblibrary_a_SOURCES += %D%/library.c %D%/library.h
liblibrary_a_SOURCES += %D%/list.c
liblibrary_a_SOURCES += %D%/many.c
liblibrary_a_SOURCES += %D%/memory.c %D%/memory.h
liblibrary_a_SOURCES += %D%/mountpoint_file.c %D%/mountpoint_file.h
liblibrary_a_SOURCES += %D%/path_cache.c %D%/path_cache.h
liblibrary_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(CRYPTO_CFLAGS) \
	$(XXHASH_CFLAGS)

acachedincludedir = $(includedir)/acached
acachedinclude_HEADERS = include/acached/acached.h

# Programs link a single object.  It contains the needed parts of the internal
# libraries, with all symbols local except those of acached.h.  The library and
# the acached binary share object files, so all code is position-independent.
%D%/all.o: $(LIBRARY_LIBS_OWN)
	$(AM_V_GEN)$(CC) -r -nostdlib -o $@.new -Wl,--whole-archive \
		liblibrary.a -Wl,--no-whole-archive \
		-Wl,--start-group $(LIBRARY_LIBS_OWN) -Wl,--end-group && \
	$(OBJCOPY) --localize-hidden $@.new $@ && rm -f $@.new

lib_LIBRARIES = libacached.a
libacached_a_SOURCES =
libacached_a_LIBADD = %D%/all.o

# Increase the number when a change breaks the ABI.
LIBRARY_SONAME = libacached.so.0
LIBRARY_SO = libacached.so.$(PACKAGE_VERSION)
solibdir = $(libdir)
solib_DATA = $(LIBRARY_SO)
$(LIBRARY_SO): %D%/all.o %D%/symbols.map
	$(AM_V_CCLD)$(CC) $(CFLAGS) $(AM_LDFLAGS) $(LDFLAGS) -shared -o $@ \
		-Wl,-soname,$(LIBRARY_SONAME) -Wl,-z,nodelete \
		-Wl,--version-script=$(srcdir)/%D%/symbols.map \
		%D%/all.o $(LIBRARY_LIBS_OTHERS)
EXTRA_DIST += %D%/symbols.map

pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = %D%/acached.pc
# Always rebuilt, because `make install prefix=DIR` can change the prefix.
%D%/acached.pc: %D%/acached.pc.in each-time
	$(AM_V_at)$(MKDIR_P) $(@D) && sed -e 's|@prefix[@]|$(prefix)|' \
		-e 's|@libdir[@]|$(libdir)|' \
		-e 's|@includedir[@]|$(includedir)|' \
		-e 's|@version[@]|$(PACKAGE_VERSION)|' \
		-e 's|@others[@]|$(LIBRARY_LIBS_OTHERS)|' \
		$(srcdir)/%D%/acached.pc.in >$@.new && mv $@.new $@
.PHONY: each-time
EXTRA_DIST += %D%/acached.pc.in
CLEANFILES += %D%/all.o $(LIBRARY_SO) %D%/acached.pc

install-data-hook:
	cd $(DESTDIR)$(libdir) && for name in $(LIBRARY_SONAME) libacached.so; do \
		rm -f $$name && $(LN_S) $(LIBRARY_SO) $$name || exit 1; done
uninstall-hook:
	cd $(DESTDIR)$(libdir) && rm -f $(LIBRARY_SONAME) libacached.so
