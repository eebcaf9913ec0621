/** Under Wine 8, a connect fails if TCP keep-alive is on. */
process.binding('tcp_wrap').TCP.prototype.setKeepAlive = () => 0;
